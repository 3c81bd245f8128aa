import type { Holdfast } from '../../../client/types.js'
import { HoldfastError } from '../../../common/base/errors.js'
import { FORMAT_OF_0_9 } from '../../../common/base/library.js'
import { readFormat } from '../routing/app-format.js'
import { NO_FORMAT } from '../routing/registry.js'

/**
 * Refuses code for the `problems` that `ambiguousPatternsIn` has found, unless its app has yet to finalize its upgrade.
 *
 * @throws HoldfastError `INVALID_ARGUMENT`
 */
export async function refuseAmbiguousPatterns(db: Holdfast, app: string, problems: readonly string[]): Promise<void> {
  if (problems.length === 0) return
  const format = await readFormat(db, app)
  // An app has no format before its first deploy has started a host.
  if (format === NO_FORMAT || format.number >= FORMAT_OF_0_9)
    throw new HoldfastError('INVALID_ARGUMENT', problems.join('. Also, '))
}
