import { HoldfastError } from '../../../common/base/errors.js'

/**
 * The WAL has lost data and cannot tell which, for example because both tables of contents of a batch are corrupt. The
 * node no longer knows what it voted for or acknowledged, so it must not reuse its replica ids (decision 0012). The
 * code is INTERNAL.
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
