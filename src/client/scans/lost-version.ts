import { HoldfastError } from '../../common/base/errors.js'

/** Adds the likely cause and the remedy to the `COMPACTED` error of a scan. */
export function explainLostVersion(error: unknown): unknown {
  if (!(error instanceof HoldfastError) || error.code !== 'COMPACTED') return error
  const problem = 'the scan has lost the version that it reads, because it ran or paused too long, or a disk is full'
  const advice = 'start it again, or use scanPage, whose cursor never expires'
  return new HoldfastError('COMPACTED', `${problem}; ${advice} (${error.message})`, { cause: error })
}
