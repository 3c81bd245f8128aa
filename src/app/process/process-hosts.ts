/**
 * Keeps track of the hosts in this process, so that a new one can replace those that run older code, as after a
 * development server's hot reload.
 *
 * Without that, both would share the shards, and old code would keep answering. An error instead would make every user
 * write reload hooks. Definitions are matched by name, because equal source text can call a changed helper. The earlier
 * app remains a caller, since modules that were not reloaded may still hold it.
 *
 * Hosts in other worker threads or `vm` contexts are not found. A reload waits for running tasks, and if the new host
 * then fails to start, calls fail until the next reload.
 */

/** A host that is starting or running. Other copies of this package use it too, so only add to this interface. */
interface ProcessHost {
  readonly app: string
  /** The names of its entity types, workflows, consumers, tasks and schedules. */
  readonly names: readonly string[]
  /** Resolves with the id of its cluster, or with null if that cannot be reached. */
  readonly cluster: Promise<string | null>
  /** Resolves once it has started, or with null if that has failed. */
  readonly started: Promise<Stoppable | null>
}

interface Stoppable {
  readonly app: { close(): Promise<void> }
  stopHosting(): Promise<void>
}

/** A reload may evaluate this package again, which would start with an empty module-level set. */
const SHARED = Symbol.for('holdfast.processHosts')
if (!(SHARED in globalThis)) Object.defineProperty(globalThis, SHARED, { value: new Set() })
const hosts = Reflect.get(globalThis, SHARED) as Set<ProcessHost>

/**
 * Stops the earlier hosts of the same app and cluster that run any of the same names, and then starts the new one. If
 * calls overlap, the last one wins.
 *
 * @param start - Starts the host. It gets the hosts that were stopped, and must call `onClosed` when it closes.
 */
export function replaceHosts<T extends Stoppable>(
  identity: Omit<ProcessHost, 'started'>,
  start: (context: { readonly replaced: readonly Stoppable[]; onClosed(): void }) => Promise<T>,
): Promise<T> {
  const earlier = [...hosts].filter(
    ({ app, names }) => app === identity.app && names.some((name) => identity.names.includes(name)),
  )
  const onClosed = () => void hosts.delete(host)
  const starting = stopInCluster(earlier, identity.cluster).then((replaced) => start({ replaced, onClosed }))
  const started = starting.catch(() => {
    onClosed()
    return null
  })
  const host: ProcessHost = { ...identity, started }
  hosts.add(host)
  return starting
}

/** Returns the hosts that were running. */
async function stopInCluster(earlier: readonly ProcessHost[], cluster: ProcessHost['cluster']): Promise<Stoppable[]> {
  const stopped: Stoppable[] = []
  for (const host of earlier) {
    const [theirs, ours] = await Promise.all([host.cluster, cluster])
    // A null means that the cluster could not be reached when that host was created. The host may have connected since,
    // and we cannot tell to which cluster, so we assume that it is ours.
    if (theirs !== ours && theirs !== null && ours !== null) continue
    const running = await host.started
    await running?.stopHosting()
    hosts.delete(host)
    if (running !== null) stopped.push(running)
  }
  return stopped
}
