import { NO_VERSION } from '../../common/base/ids.js'
import type { CachedRoute } from '../routing/route-cache.js'
import type { CallResult, ReadStamp } from './call.js'

/** Stamps a reply from the range of `route`. A reply without versions is assumed to have changed at the last moment. */
export function stampOf(reply: Extract<CallResult, { kind: 'rows' | 'page' }>, { descriptor }: CachedRoute): ReadStamp {
  const { version, versions = { newest: version, resolved: NO_VERSION } } = reply
  return {
    newest: versions.newest,
    resolved: versions.resolved,
    version,
    range: `${descriptor.range}/${descriptor.generation}`,
  }
}
