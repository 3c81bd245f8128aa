const KiB = 1024
const MiB = 1024 * KiB

export const gatewayLimits = {
  /** Large enough for the largest arguments of a call, encoded in base64. */
  bodyBytesMax: 2 * MiB,
  /** Connections beyond this number are closed immediately. */
  connectionsMax: 12_000,
  /**
   * The total memory of open requests: bodies, unsent responses, the last value of each patch stream, and
   * `requestBytes` of overhead each.
   */
  heldBytesMax: 256 * MiB,
  requestBytes: 8 * KiB,
  /** A connection is closed if the client takes this long to send headers or more of a body, or to read a response or event. */
  stallMs: 10_000,
  /** A body that falls `stallMs` behind this rate has stalled too. Otherwise a byte now and then would hold a connection. */
  uploadBytesPerSecondMin: KiB,
  /** The time to send a whole request, at any rate. */
  uploadMsMax: 3_600_000,
  /** A request fails if `authenticate` or `authorize` takes this long. */
  hookMs: 10_000,
  /** The interval of keepalive comments, without which proxies would close idle streams. */
  keepAliveMs: 15_000,
  /** How often the caller of an open stream is authenticated and authorized again. */
  reauthenticateMs: 5_000,
  /** The open requests and watches of one socket. */
  socketRequestsMax: 256,
  /** Above this much memory, a socket's requests get `OVERLOADED`. At twice as much, it is closed. */
  socketBytesMax: 16 * MiB,
  /** Reading from a socket pauses above this rate. An empty frame counts as a message, and so does every 4 KiB. */
  socketMessagesPerSecondMax: 1_000,
  /** A socket without requests or watches is closed after this time, so that it does not keep a deployed app awake. */
  socketIdleMs: 30_000,
  /** The sockets of all anonymous callers together. The rest of `connectionsMax` is for named callers and requests. */
  anonymousSocketsMax: 8_000,
  /** The sockets of one named caller. */
  callerSocketsMax: 32,
  /** The distinct views and arguments with which one caller watches one entity. */
  callerFeedsMax: 16,
}

export type GatewayLimits = Readonly<typeof gatewayLimits>
