/// The name of a server: a valid `WireName`.
package typealias ServerName = String
