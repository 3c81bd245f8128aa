/** A client that is alone can use four fifths of a budget. */
const HELD_PER_FREE = 4

/**
 * Whether a client may take one more unit of a shared budget. The less is free, the less a client may hold, so the one
 * that holds the most is refused first, and one that holds nothing last. Network switches share their buffers by this
 * rule, which needs no comparison of the clients.
 */
export function isBelowDynamicThreshold({ held, free }: { readonly held: number; readonly free: number }): boolean {
  return held < HELD_PER_FREE * free
}
