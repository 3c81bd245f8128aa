const KiB = 1024
const MiB = 1024 * KiB

export const frontLimits = {
  /** Room for the largest arguments of a call in base64. */
  bodyBytesMax: 2 * MiB,
  /** Further connections are closed at once. */
  connectionsMax: 10_000,
  /** What open requests hold together: bodies, unread answers, the bases of deltas, and `requestBytes` each. */
  heldBytesMax: 256 * MiB,
  requestBytes: 8 * KiB,
  /** A connection is closed if a request takes this long to arrive, or an answer or event to be taken. */
  stallMs: 10_000,
  /** Streams get a comment this often, or proxies would close them. */
  keepAliveMs: 15_000,
}

export type FrontLimits = Readonly<typeof frontLimits>
