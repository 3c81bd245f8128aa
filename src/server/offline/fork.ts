import { createHash } from 'node:crypto'
import { expectOptions } from '../../common/base/arguments.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { ClusterId } from '../../common/base/ids.js'
import { openDataDirectory } from '../../store/storage/data-directory.js'
import { readIdentity, writeIdentity } from '../../store/storage/identity.js'

/** Options of `forkNode`. */
export interface ForkOptions {
  /** A copy of a node's data directory. It is modified in place, and no node may be running on it. */
  readonly dataDir: string
  /**
   * Name of the new cluster, 1 to 100 characters. Use the same name for all of its nodes, and a different one for each
   * fork.
   */
  readonly name: string
}

/** The result of `forkNode`. */
export interface ForkResult {
  /** The node's id, which is the same as in the original cluster. */
  readonly node: number
  /** Id of the new cluster. */
  readonly cluster: string
  /** Id of the original cluster. */
  readonly from: string
}

const NAME_CHARACTERS_MAX = 100

/**
 * Converts a copy of a node's data directory into a node of a new cluster, like `holdfast node fork`. The new cluster
 * has the same data but is isolated from the original, because nodes and clients reject connections with a different
 * cluster id. The new id is derived from the original id and the name, so each copy can be converted independently.
 *
 * The nodes keep their records of each other, so they still detect inconsistent copies that were taken from running
 * nodes at different times.
 *
 * @throws HoldfastError FAILED_PRECONDITION if the directory is in use or belongs to no cluster; INVALID_ARGUMENT if
 * the name is invalid.
 */
export async function forkNode(options: ForkOptions): Promise<ForkResult> {
  expectOptions(options, { dataDir: 'a string', name: 'a string' })
  const { dataDir, name } = options
  checkClusterName(name)
  const directory = await openDataDirectory(dataDir)
  try {
    const identity = await readIdentity(directory.files)
    if (identity === null || identity.cluster === null) {
      throw new HoldfastError('FAILED_PRECONDITION', `the data directory ${dataDir} belongs to no cluster yet`)
    }
    const node = identity.node!
    const { fork, address } = identity
    // Forking clears the stored address, and the node's next start sets it again.
    const hasServed = address !== null
    if (fork?.name === name) {
      // Repeating the call before the first start is a no-op.
      if (!hasServed) return { node, cluster: identity.cluster, from: fork.from }
      const problem = `the node in ${dataDir} already belongs to the copy ${JSON.stringify(name)}, and has run as part of it`
      throw new HoldfastError('FAILED_PRECONDITION', `${problem}: start it, or use another name to fork it again`)
    }
    // Before the first start, a different name replaces the earlier one, so that a typo can be corrected.
    const from = fork !== null && !hasServed ? fork.from : identity.cluster
    const cluster = createHash('sha256').update(`${from}\n${name}`).digest('hex').slice(0, from.length) as ClusterId
    await writeIdentity(directory.files, { ...identity, cluster, address: null, fork: { from, name } })
    return { node, cluster, from }
  } finally {
    await directory.release()
  }
}

export function checkClusterName(name: string): void {
  if (name.trim() !== '' && name.length <= NAME_CHARACTERS_MAX) return
  const expected = `expected 1 to ${NAME_CHARACTERS_MAX} characters, not only spaces`
  throw new HoldfastError('INVALID_ARGUMENT', `name: ${expected}, got ${JSON.stringify(name.slice(0, 200))}`)
}
