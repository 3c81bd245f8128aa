const KiB = 1024
const MiB = 1024 * KiB

/**
 * The resident memory of a watch. It has up to 19 KiB of live objects, on its server and on its entity's host together,
 * and the heap grows to twice its live objects before it is collected. As measured, a watch has 9 to 12 KiB on its
 * server and up to 6 KiB on the host.
 *
 * For comparison, the live heap of a socket is 16 KiB. A live view takes 16 KiB on the server and 8 KiB on the host, an
 * event stream with its connection 25 and 6 KiB, and a list of its own 38 KiB in all.
 */
export const WATCH_BYTES = 38 * KiB

/**
 * The HTTP server's limits for itself and for a single request. The limits for each client are in
 * admission/client-limits.ts.
 */
export const gatewayLimits = {
  /** Large enough for the largest arguments of a call, encoded in base64. */
  bodyBytesMax: 2 * MiB,
  /** The JSON text of a view's arguments. They have to fit into a URL, and a watch keeps them in memory. */
  viewArgumentsLengthMax: 8 * KiB,
  /** Connections beyond this number are closed immediately. */
  connectionsMax: 12_000,
  /** The sockets and event streams of all clients. The other connections are for ordinary requests. */
  streamsMax: 11_000,
  /** The watches of all clients. */
  watchesMax: 32_000,
  /** This many watches are admitted even if the process has no free memory, because they have a share of their own. */
  reservedWatches: 8_000,
  /** Besides its sockets and event streams, one address may have this many connections to a gateway. */
  requestConnectionsMax: 2_000,
  /**
   * The total memory of open requests: bodies, unsent responses, the last value of each event stream, and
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
  /** Reading from a socket pauses above this rate. An empty frame counts as a message, and so does every 4 KiB. */
  socketMessagesPerSecondMax: 1_000,
  /** A socket without requests or watches is closed after this time, so that it does not keep a deployed app awake. */
  socketIdleMs: 30_000,
}

export type GatewayLimits = Readonly<typeof gatewayLimits>
