import AsyncHTTPClient
import Glibc
import NIOCore
import Testing

@testable import Kubernetes

@Suite struct APIErrorTests {
    @Test func theLibrariesErrorsGetPlainWords() {
        let refusal = IOError(errnoCode: ECONNREFUSED, reason: "connection reset (error set)")
        #expect(APIError(describing: refusal) == APIError("connection refused"))
        #expect(APIError(describing: HTTPClientError.readTimeout) == APIError("no answer in time"))
        #expect(APIError(describing: APIError(status: 410, "gone")).status == 410)
    }
}
