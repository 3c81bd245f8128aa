import type { LocalCluster, LocalClusterOptions } from '../server/local-cluster.js'

export type { LocalCluster, LocalClusterOptions } from '../server/local-cluster.js'

/**
 * Starts a real cluster in this process, for unit tests. Its nodes listen on free loopback ports and store their data
 * in a temporary directory. `stop` shuts them down and deletes the directory.
 *
 * @throws HoldfastError `INVALID_ARGUMENT` if an option is invalid.
 * @example
 * ```ts
 * await using cluster = await startLocalCluster()
 * await cluster.db.put('greeting', 'hello')
 * ```
 */
export async function startLocalCluster(options: LocalClusterOptions = {}): Promise<LocalCluster> {
  // Loaded on demand: simulations need neither sockets nor LevelDB.
  const server = await import('../server/local-cluster.js')
  return server.startLocalCluster(options)
}
