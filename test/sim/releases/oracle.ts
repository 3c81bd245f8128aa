/** Judges what the simulated app's code and its callers get to see. It knows nothing of how runs are stored. */
import { isDeepStrictEqual as isEqual } from 'node:util'
import type { World } from '../entities/world.js'
import type { Traits } from './releases.js'
import { priceIn, type Result, randomTraits, type Stamp, type Value } from './values.js'

export class Oracle {
  /** The newest version of the release that was deployed last. */
  newestVersion = 1
  /** Set once the last release runs on all hosts. Endless runs then end. */
  isOver = false
  /** The ids of the runs that fail at their end, until their senders repair them. */
  readonly failingRuns = new Set<string>()
  readonly #world: World
  readonly #traits: ReadonlyMap<number, Traits>
  /** The path of each ticket that has yet to reach the step that it was sent for. */
  readonly #underWay = new Map<string, string>()
  readonly #firstSeen = new Map<string, unknown>()
  #serial = 0

  constructor(world: World) {
    this.#world = world
    this.#traits = randomTraits(world.cluster.random.fork('traits'))
  }

  traitsOf(version: number): Traits {
    return this.#traits.get(version)!
  }

  nextSerial(): number {
    return ++this.#serial
  }

  count(what: string): void {
    this.#world.count(what)
  }

  /** Notes that the value with this ticket is about to be sent, and must arrive. */
  expectArrival(ticket: string, path: string): void {
    this.#underWay.set(ticket, path)
  }

  onArrival(version: number, { ticket }: Value): void {
    const path = this.#underWay.get(ticket)
    if (path === undefined) return
    this.#underWay.delete(ticket)
    this.count('arrivals')
    this.count(`path: ${path}`)
    if (version !== this.newestVersion) this.count(`path, to another version than the newest: ${path}`)
  }

  get missingTickets(): string[] {
    return [...this.#underWay.keys()]
  }

  /** Code gets only values of its own version, which are complete, and were converted exactly once. */
  expectOwn(version: number, value: Value, receiver: string): void {
    const problem = this.#problemOf(version, value)
    if (problem === null) return
    const { padding: _, ...shown } = value
    this.#world.report([`${receiver} got a value ${problem}, in version ${version}: ${JSON.stringify(shown)}`])
  }

  /** Whoever has started a run by its definition gets a result of that definition's version. */
  expectResultOf(version: number, result: Result, receiver: string): void {
    this.count('results')
    if (version !== this.newestVersion) this.count('results of another version than the newest')
    if (result.version === version) return
    this.#world.report([`${receiver} has started version ${version}, and got the result ${JSON.stringify(result)}`])
  }

  /** Code gets the same values in every replay. `recorded` is what an earlier execution has stored in the journal. */
  expectSameInReplay({ ticket, stamp }: Value, recorded: Stamp | undefined): void {
    if (isEqual(stamp, recorded)) return
    const difference = `${JSON.stringify(stamp)} instead of ${JSON.stringify(recorded)}`
    this.#world.report([`a replay got another value, for ${ticket}: ${difference}`])
  }

  /** Only steps call this, because a turn that is never committed may be taken again, with another outcome. */
  expectAlwaysSame(what: string, seen: unknown): void {
    if (!this.#firstSeen.has(what)) this.#firstSeen.set(what, seen)
    const first = this.#firstSeen.get(what)
    if (!isEqual(first, seen))
      this.#world.report([`${what} was ${JSON.stringify(first)}, and then ${JSON.stringify(seen)}`])
  }

  /** A patch has one answer for a subject, on every host. */
  expectSameAnswers(subject: string, earlier: object, later: object): void {
    if (isEqual(earlier, later)) return
    const answers = `${JSON.stringify(earlier)}, and then ${JSON.stringify(later)}`
    this.#world.report([`a patch had two answers, for ${subject}: ${answers}`])
  }

  #problemOf(version: number, { stamp, madeFor = version, fee, currency, price }: Value): string | null {
    if (stamp === undefined) return 'that no schema has parsed'
    if (stamp.version !== version) return 'that another version has parsed'
    if (madeFor !== version) return 'that was made for another version'
    if (fee === undefined || currency === undefined) return 'that lacks a field'
    return price === priceIn(this.traitsOf(version)) ? null : 'that was not converted exactly once'
  }
}
