/** A buffer keeps its whole slab in memory. Those of Node's own pool have 64 KiB, which is too much for a few bytes. */
const SLAB_BYTES = 8 * 1024
const ALIGNMENT_BYTES = 8

let slab = Buffer.allocUnsafeSlow(SLAB_BYTES).buffer
let used = 0

/** Like `Buffer.allocUnsafe`, for bytes that may live long. A short result shares a slab of 8 KiB with others. */
export function allocateLongLived(length: number): Buffer {
  if (length >= SLAB_BYTES / 2) return Buffer.allocUnsafeSlow(length)
  if (used + length > SLAB_BYTES) {
    slab = Buffer.allocUnsafeSlow(SLAB_BYTES).buffer
    used = 0
  }
  const buffer = Buffer.from(slab, used, length)
  used += Math.ceil(length / ALIGNMENT_BYTES) * ALIGNMENT_BYTES
  return buffer
}
