import { HoldfastError } from '../../../common/base/errors.js'

/**
 * Thrown at startup if part of the WAL is so damaged that even the affected ranges are unknown. For example, both
 * copies of a batch's table of contents may be corrupt. The node no longer knows what it voted for or acknowledged, so
 * it must not reuse its replica ids (decision 0012). The code is INTERNAL.
 */
export class WalDataLossError extends HoldfastError {
  override readonly name = 'WalDataLossError'
  /** Path of the segment in the data directory. */
  readonly path: string
  /** Byte offset in the segment. */
  readonly offset: number

  constructor({ path, offset, problem }: { path: string; offset: number; problem: string }) {
    super(
      'INTERNAL',
      `the WAL is corrupt: ${path} at offset ${offset} ${problem}. Acknowledged writes may be lost, so this node does not ` +
        'use it.',
    )
    this.path = path
    this.offset = offset
  }
}
