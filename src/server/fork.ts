import { createHash } from 'node:crypto'
import { expectOptions } from '../common/base/arguments.js'
import { HoldfastError } from '../common/base/errors.js'
import type { ClusterId, NodeId } from '../common/base/ids.js'
import { openDataDirectory } from '../store/storage/data-directory.js'
import { readIdentity, writeIdentity } from '../store/storage/identity.js'

export interface ForkOptions {
  /** Data directory of a node that is not running: a copy, not the original. */
  readonly dataDirectory: string
  /** Name of the new cluster: the same for all of its nodes, different for each copy. 1 to 100 characters. */
  readonly name: string
}

export interface Forked {
  readonly node: NodeId
  /** Id of the new cluster. */
  readonly cluster: ClusterId
  /** Id of the original cluster. */
  readonly from: ClusterId
}

const NAME_CHARACTERS_MAX = 100

/**
 * Turns a copy of a node's data into a node of a new cluster, which has the same data and no contact with the original:
 * nodes and clients refuse connections with another cluster id. The new id is derived from the original's id and the
 * name, so the copies can be converted independently.
 *
 * What the nodes know about each other is kept, so inconsistent copies, made at different moments from running nodes,
 * are still detected.
 *
 * @throws HoldfastError PERMISSION_DENIED if the directory is in use; INVALID_ARGUMENT for an invalid name, or if the
 * directory belongs to no cluster.
 */
export async function forkNode(options: ForkOptions): Promise<Forked> {
  expectOptions(options, { dataDirectory: 'a string', name: 'a string' })
  const { dataDirectory, name } = options
  checkClusterName(name)
  const directory = await openDataDirectory(dataDirectory)
  try {
    const identity = await readIdentity(directory.files)
    if (identity === null || identity.cluster === null) {
      throw new HoldfastError('INVALID_ARGUMENT', `the data directory ${dataDirectory} belongs to no cluster yet`)
    }
    const node = identity.node!
    const { fork, address } = identity
    const hasServed = address !== null
    if (fork?.name === name) {
      // Repeated: nothing to do.
      if (!hasServed) return { node, cluster: identity.cluster, from: fork.from }
      const what = `the node in ${dataDirectory} already belongs to the copy ${JSON.stringify(name)}, and has run as part of it`
      throw new HoldfastError('INVALID_ARGUMENT', `${what}: start it, or use another name to copy this copy`)
    }
    // Another name before the first start corrects a mistake.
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
