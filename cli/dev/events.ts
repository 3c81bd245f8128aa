import { setTimeout as sleep } from 'node:timers/promises'
import type { ClusterStatus, Holdfast } from '../../src/client/index.js'
import { ignoreUnavailable } from '../context.js'
import { splitByData } from './auto-split.js'
import type { Supervisor } from './supervisor.js'
import { rangeChanges, remembered } from './watch.js'

const POLL_MS = 500
const SPLIT_POLLS = 4

export interface EventOptions {
  readonly db: Holdfast
  readonly supervisor: Supervisor
  /** Wanted number of data ranges; 1: do not split. */
  readonly ranges: number
  readonly say: (line: string) => void
}

/** Prints a line for every change of the cluster, until `stop`. */
export async function followEvents(first: ClusterStatus, options: EventOptions, stop: AbortSignal): Promise<void> {
  const { db, say } = options
  const nodes = new NodeHeartbeats(first, options)
  let before = first
  let wantsSplit = options.ranges > 1
  for (let poll = 1; !stop.aborted; poll += 1) {
    await sleep(POLL_MS, undefined, { signal: stop }).catch(() => {})
    const after = await ignoreUnavailable(() => db.cluster.status())
    if (stop.aborted) return
    if (after === null) continue
    nodes.compare(after)
    for (const line of rangeChanges(before, after)) say(line)
    before = remembered(before, after)
    if (wantsSplit && poll % SPLIT_POLLS === 0) wantsSplit = !(await splitOnce(options))
  }
}

async function splitOnce({ db, ranges, say }: EventOptions): Promise<boolean> {
  const made = await ignoreUnavailable(() => splitByData(db, ranges))
  if (made === null) return false
  if (made > 0) say(`the data was split into ${made + 1} ranges (--ranges ${ranges})`)
  return true
}

/** Distinguishes nodes that were restarted from nodes that temporarily do not answer. */
class NodeHeartbeats {
  readonly #supervisor: Supervisor
  readonly #say: (line: string) => void
  readonly #pids = new Map<number, number | null>()
  readonly #silent = new Set<number>()

  constructor(first: ClusterStatus, { supervisor, say }: Pick<EventOptions, 'supervisor' | 'say'>) {
    this.#supervisor = supervisor
    this.#say = say
    for (const node of first.nodes) this.#pids.set(node.id, this.#pidOf(node.address))
  }

  compare(after: ClusterStatus): void {
    for (const { id, address, up } of after.nodes) {
      const pid = this.#pidOf(address)
      const isAnother = pid !== null && pid !== this.#pids.get(id)
      if (isAnother && up) {
        this.#say(`node ${id} is back (process ${pid})`)
        this.#pids.set(id, pid)
        this.#silent.delete(id)
      } else if (up && this.#silent.delete(id)) {
        this.#say(`node ${id} answers again`)
      } else if (!up && pid !== null && !isAnother && !this.#silent.has(id)) {
        this.#say(`node ${id} does not answer (process ${pid} is running)`)
        this.#silent.add(id)
      }
    }
  }

  #pidOf(address: string): number | null {
    return this.#supervisor.pidAt(Number(address.slice(address.lastIndexOf(':') + 1)))
  }
}
