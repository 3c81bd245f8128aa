import { HoldfastError } from '../../../common/base/errors.js'

/**
 * A table of contents in the log is missing, or the data that it listed. So it is unknown what this node has voted for
 * and acknowledged, and it must not use its replica ids any more (decision 0012). Code INTERNAL.
 */
export class WalDataLossError extends HoldfastError {
  override readonly name = 'WalDataLossError'
  /** Path of the segment in the data directory. */
  readonly path: string
  /** In bytes. */
  readonly offset: number

  constructor({ path, offset, what }: { path: string; offset: number; what: string }) {
    super(
      'INTERNAL',
      `the log is damaged: ${path} at offset ${offset} ${what}. It may have held acknowledged writes, so this node does not ` +
        'start on it.',
    )
    this.path = path
    this.offset = offset
  }
}
