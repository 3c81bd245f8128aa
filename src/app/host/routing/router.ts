import { formatArgument } from '../../../common/base/arguments.js'
import type { Definition } from '../../entity/definition.js'
import { messageOf } from '../../entity/outcome.js'
import { groupNumber, hash } from '../../entity/rows.js'
import { type Failure, failure, type Request, type Respond, unavailable } from '../messages.js'
import type { AppPorts } from '../ports.js'
import type { Worker } from '../runs/worker.js'
import { Directory } from './directory.js'
import { Link } from './link.js'

/** The host in this process. */
export interface LocalHost {
  readonly name: string
  readonly definitions: ReadonlyMap<string, Definition>
  readonly worker: Worker
  serve(request: Request, group: number, respond: Respond): void
  /** For a group that it is handing on: fails unless it still has it. */
  serveOwned(request: Request, respond: Respond): void
  release(kind: string, group: number, done: () => void): void
  /** Groups may belong to other hosts than before. */
  onPlacementChanged(): void
}

/** What is known about the groups of a kind, by number. */
interface Placement {
  readonly groups: number
  /** The lowest shape that can serve it. */
  readonly shapes: number[]
  /** A cache of `hostOf`. */
  hosts: (Link | LocalHost | null)[]
}

/**
 * Takes a request to the host that should own its group: the first that can be reached, in the order of rendezvous
 * hashing (Thaler and Ravishankar 1998). That is a hint; who does own the group is decided by its head. A host passes
 * a request on only to one before itself, so requests never go in circles, whatever the hosts believe.
 */
export class Router {
  readonly directory: Directory
  readonly #ports: AppPorts
  readonly #links = new Map<string, Link>()
  readonly #placements = new Map<string, Placement>()
  #local: LocalHost | null = null
  #isClosed = false

  constructor(ports: AppPorts, app: string) {
    this.#ports = ports
    this.directory = new Directory(ports, app, () => this.#relink())
  }

  /** Null: this process hosts nothing, or no longer. */
  setLocal(local: LocalHost | null): void {
    this.#local = local
    this.#changed()
  }

  /** One attempt. `respond` is called once, possibly at once. Returns false if no host gets the request. */
  send(request: Request, respond: Respond): boolean {
    const { kind, id } = request
    const placement = this.#placementOf(kind)
    const group = groupNumber(id, placement?.groups ?? 1)
    const host = this.hostOf(kind, group)
    if (host === null) void this.#explain(kind, group).then(respond)
    else if (!(host instanceof Link)) host.serve(request, group, respond)
    else {
      host.send(request, this.#shapeOf(kind, group), (reply) => {
        if (reply.is === 'failure' && reply.shape !== undefined) this.raiseShape(kind, group, reply.shape)
        respond(reply)
      })
    }
    return host !== null
  }

  /** A request from another process, which knows that the group needs `shape`. */
  receive(request: Request, shape: number, respond: Respond): void {
    const { kind, id } = request
    const definition = this.#local?.definitions.get(kind)
    if (definition === undefined) return respond(unavailable('the host is starting or stopping'))
    const group = groupNumber(id, definition.groups)
    this.raiseShape(kind, group, shape)
    const needed = this.#shapeOf(kind, group)
    if (needed <= definition.shape) this.send(request, respond)
    else respond({ ...unavailable(`the host runs an older shape of ${kind}`), shape: needed })
  }

  hostOf(kind: string, group: number): Link | LocalHost | null {
    const hosts = this.#placementOf(kind)?.hosts
    if (hosts === undefined) return null
    hosts[group] ??= this.ranking(kind, group).find((host) => !(host instanceof Link) || host.state !== 'down') ?? null
    return hosts[group]
  }

  /** The living hosts that can serve a group, in order, whether they can be reached or not. */
  ranking(kind: string, group: number): (Link | LocalHost)[] {
    const needed = this.#shapeOf(kind, group)
    const hosts: [string, Link | LocalHost][] = [...this.#links].filter(([name]) => {
      return this.directory.hosts.get(name)?.runs.some((runs) => runs.kind === kind && runs.shape >= needed)
    })
    const local = this.#local
    if (local !== null && (local.definitions.get(kind)?.shape ?? 0) >= needed) hosts.push([local.name, local])
    const weight = (name: string) => hash(`${name}/${kind}/${group}`)
    return hosts.sort(([a], [b]) => weight(b) - weight(a) || (a < b ? -1 : 1)).map(([, host]) => host)
  }

  /** The link to another host, if that takes requests. */
  answering(name: string): Link | null {
    const link = this.#links.get(name)
    return link?.isAnswering ? link : null
  }

  raiseShape(kind: string, group: number, shape: number): void {
    const placement = this.#placementOf(kind)
    if (placement === undefined || !(shape > this.#shapeOf(kind, group))) return
    placement.shapes[group] = shape
    placement.hosts[group] = null
  }

  /** A host has shown itself. If it is new, waiting for the next heartbeat would mean a second of disagreement. */
  heardOf(name: string): void {
    if (!this.#links.has(name)) this.directory.refresh().catch(() => {})
  }

  beat(): void {
    for (const link of this.#links.values()) link.beat()
  }

  close(): void {
    this.#isClosed = true
    this.#relink()
  }

  #placementOf(kind: string): Placement | undefined {
    const known = this.#placements.get(kind)
    if (known !== undefined) return known
    const groups = this.directory.kinds.get(kind)?.groups
    if (groups === undefined) return undefined
    this.#placements.set(kind, { groups, shapes: [], hosts: [] })
    return this.#placements.get(kind)
  }

  #shapeOf(kind: string, group: number): number {
    return this.#placements.get(kind)?.shapes[group] ?? 1
  }

  #relink(): void {
    const { hosts, self } = this.directory
    for (const [name, link] of this.#links) {
      if (hosts.has(name) && !this.#isClosed) continue
      this.#links.delete(name)
      link.close()
    }
    for (const [to, { address }] of hosts) {
      if (this.#links.has(to) || to === self || this.#isClosed) continue
      this.#links.set(to, new Link(this.#ports, { address, to, from: self }, () => this.#changed()))
    }
    this.#changed()
  }

  #changed(): void {
    for (const placement of this.#placements.values()) placement.hosts = []
    this.#local?.onPlacementChanged()
  }

  /** Why there is no host, after a fresh look at the directory. */
  async #explain(kind: string, group: number): Promise<Failure> {
    try {
      await this.directory.refresh()
    } catch (error) {
      return unavailable(`the list of hosts can't be read: ${messageOf(error)}`)
    }
    const { app, kinds } = this.directory
    const advice = `start a process that has it in open(db, { app: '${app}', runs })`
    if (!kinds.has(kind)) {
      const known = kinds.size === 0 ? 'nor any other kind' : `only ${[...kinds.keys()].join(', ')}`
      const message = `no host of the app ${app} has ever run ${formatArgument(kind)}, ${known}; ${advice}`
      return failure({ code: 'INVALID_ARGUMENT', message })
    }
    const shape = this.#shapeOf(kind, group)
    const problems = this.ranking(kind, group).map((host) => (host instanceof Link ? ` (${host.problem})` : ''))
    const what = shape > 1 ? `${kind} with shape ${shape} or higher` : kind
    return unavailable(`no host that can be reached runs ${what}${problems.slice(0, 3).join('')}; ${advice}`)
  }
}
