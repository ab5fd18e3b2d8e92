"""All stages, the quick and important ones first."""

from . import loopback, memory, peer, providers, resume, slow

STAGES = (loopback.STAGE, memory.IDLE_STREAMS, resume.LOOPBACK_RESUME, resume.SLOW_RESUME, slow.SLOW, slow.LOSSY,
          slow.DEEP_QUEUE, slow.SHARED, peer.STAGE, memory.IDLE_SESSIONS, providers.STAGE)
