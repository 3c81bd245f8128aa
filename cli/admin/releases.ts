import type { ClusterStatus } from '../../src/client/index.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import { isNewerLibrary, LIBRARY_VERSION } from '../../src/common/base/library.js'

/**
 * Checks that a rolling upgrade has reached every node that answers. The cluster itself refuses to finalize only if the
 * replicated format changes, which most releases leave alone.
 *
 * @throws HoldfastError `FAILED_PRECONDITION` if a node runs an earlier minor version than another, or than this tool.
 */
export function expectOneRelease({ nodes }: Pick<ClusterStatus, 'nodes'>, toolVersion = LIBRARY_VERSION): void {
  const versions = [...nodes.flatMap(({ softwareVersion }) => softwareVersion ?? []), toolVersion]
  for (const { id, softwareVersion } of nodes) {
    if (softwareVersion === undefined) continue
    const newer = versions.find((version) => isNewerLibrary(version, softwareVersion))
    if (newer === undefined) continue
    const problem = `node ${id} runs an older release, ${softwareVersion}, so nothing was finalized`
    throw new HoldfastError('FAILED_PRECONDITION', `${problem}; upgrade it to ${newer} first`)
  }
}
