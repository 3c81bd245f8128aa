import { setTimeout as sleep } from 'node:timers/promises'
import type { ClusterStatus, Holdfast } from '../../src/client/index.js'
import { ignoreUnavailable } from '../context.js'
import { splitByData } from './auto-split.js'
import { rangeChanges, withLastKnownLeaders } from './status-changes.js'
import type { Supervisor } from './supervisor.js'

const POLL_MS = 500
const SPLIT_POLLS = 4

export interface EventOptions {
  readonly db: Holdfast
  readonly supervisor: Supervisor
  /** The number of data ranges to split the cluster into. With 1, nothing is split. */
  readonly ranges: number
  readonly log: (line: string) => void
}

/** Polls the cluster and prints a line for each change of a node or range, until `stop` is aborted. */
export async function followEvents(first: ClusterStatus, options: EventOptions, stop: AbortSignal): Promise<void> {
  const { db, log } = options
  const nodes = new NodeMonitor(first, options)
  let before = first
  let wantsSplit = options.ranges > 1
  for (let poll = 1; !stop.aborted; poll += 1) {
    await sleep(POLL_MS, undefined, { signal: stop }).catch(() => {})
    const after = await ignoreUnavailable(() => db.cluster.status())
    if (stop.aborted) return
    if (after === null) continue
    nodes.compare(after)
    for (const line of rangeChanges(before, after)) log(line)
    before = withLastKnownLeaders(before, after)
    if (wantsSplit && poll % SPLIT_POLLS === 0) wantsSplit = !(await splitOnce(options))
  }
}

async function splitOnce({ db, ranges, log }: EventOptions): Promise<boolean> {
  const splits = await ignoreUnavailable(() => splitByData(db, ranges))
  if (splits === null) return false
  if (splits > 0) log(`the data was split into ${splits + 1} ranges (--ranges ${ranges})`)
  return true
}

/** Reports nodes that stop responding or come back. A new process id means that the node was restarted. */
class NodeMonitor {
  readonly #supervisor: Supervisor
  readonly #log: (line: string) => void
  readonly #pids = new Map<number, number | null>()
  readonly #unresponsive = new Set<number>()

  constructor(first: ClusterStatus, { supervisor, log }: Pick<EventOptions, 'supervisor' | 'log'>) {
    this.#supervisor = supervisor
    this.#log = log
    for (const node of first.nodes) this.#pids.set(node.id, this.#pidOf(node.address))
  }

  compare(after: ClusterStatus): void {
    for (const { id, address, up } of after.nodes) {
      const pid = this.#pidOf(address)
      const wasRestarted = pid !== null && pid !== this.#pids.get(id)
      if (wasRestarted && up) {
        this.#log(`node ${id} is back (process ${pid})`)
        this.#pids.set(id, pid)
        this.#unresponsive.delete(id)
      } else if (up && this.#unresponsive.delete(id)) {
        this.#log(`node ${id} is responding again`)
      } else if (!up && pid !== null && !wasRestarted && !this.#unresponsive.has(id)) {
        this.#log(`node ${id} is not responding (process ${pid} is running)`)
        this.#unresponsive.add(id)
      }
    }
  }

  #pidOf(address: string): number | null {
    return this.#supervisor.pidAt(Number(address.slice(address.lastIndexOf(':') + 1)))
  }
}
