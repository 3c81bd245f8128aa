import { invalidArgument } from '../../../common/base/arguments.js'
import { assertNever } from '../../../common/base/assert.js'
import { HoldfastError } from '../../../common/base/errors.js'
import { type Call, Machine, type Step, type Tail } from '../../entity/machine.js'
import type { Outcome } from '../../entity/outcome.js'
import { RecentCalls } from '../../entity/recent-calls.js'
import { type EntityKey, nameOf, type OwedMessage, type Parked, parkedRows, type RowWrite } from '../../entity/rows.js'
import { encode, encodeChecked } from '../../entity/values.js'
import { readTail, type Stored, trimmed } from '../log.js'
import {
  type Failure,
  failure,
  failureOf,
  type LookRequest,
  overloaded,
  type Reply,
  type Request,
  type Respond,
  unavailable,
} from '../messages.js'
import { backoffMs } from '../timing.js'
import { Fenced } from './fence.js'
import type { Group } from './group.js'
import { Outbox } from './outbox.js'
import { type OpenCalls, searchLog, tooOld } from './search.js'
import { Watchers } from './watchers.js'

/** Pauses before a handler that failed is tried again. */
const HANDLER_BACKOFF = { firstMs: 1_000, lastMs: 30_000 }
const SEARCH_SWEEPS = 15
const NOTHING: Stored = { tail: null, snapshotAt: 0, parked: null }

/** When its rows are read. 'last': only watchers wait for it. 'none': it is known to have none. */
export type Load = 'soon' | 'last' | 'none'

/**
 * An entity in the memory of its group's owner. Steps are taken at once, and what they show is held back until their
 * batch is committed: replies, views, messages, updates.
 */
export class Resident {
  readonly group: Group
  readonly key: EntityKey
  /** The last commit that is acknowledged. */
  committed = 0
  /** Monotonic time of the last sweep before which it was used; Infinity: since the last one. */
  usedMs = Number.POSITIVE_INFINITY
  /** Whether its state stays unpacked; if not, in how many ticks it was used since the last sweep. For `Memory`. */
  staysUnpacked = false
  uses = 0
  #machine: Machine | null = null
  /** Why it can't run. */
  #problem: Failure | null = null
  #isSuspect = false
  /** What waits for the load; null if there is none. */
  #waiting: (() => void)[] | null = null
  /** Requests that wait for the next search of the log; null if none is running. */
  #searches: OpenCalls[] | null = null
  #recent: RecentCalls | null = null
  #outbox: Outbox | null = null
  #watchers: Watchers | null = null
  /** Failures in a row, of calls and of the handlers of what it owes, and until when those pause. */
  #callFailures = 0
  #handlerFailures = 0
  #pausedUntilMs = 0
  #trimmedMs = 0
  #sweepsInSearch = 0
  /** The commit of the last timer that fired. */
  #fired = 0

  constructor(group: Group, id: string, load: Load) {
    this.group = group
    this.key = { group: group.key, id }
    if (load === 'none') this.#install(NOTHING)
    else this.#read(load === 'last')
  }

  /** Null while it is being loaded, or if it can't run. */
  get machine(): Machine | null {
    return this.#machine
  }

  /** Whether it may leave memory. With rows that are not committed it must not: the next load would miss them. */
  get isIdle(): boolean {
    if (this.#waiting !== null || this.#searches !== null || this.isWatched || (this.#outbox?.open ?? 0) > 0)
      return false
    return this.#machine === null || this.#machine.n === this.committed
  }

  get isWatched(): boolean {
    return this.#watchers !== null
  }

  get bytes(): number {
    return this.#machine?.bytes ?? 0
  }

  serve(request: Request, respond: Respond): void {
    this.usedMs = Number.POSITIVE_INFINITY
    if (this.#waiting !== null) return void this.#waiting.push(() => this.serve(request, respond))
    const machine = this.#machine
    switch (request.op) {
      case 'calls':
        return this.#call({ calls: request.calls, respond, searched: 0, found: null })
      case 'look':
        return machine === null ? this.#refuse(respond) : this.#look(machine, request, respond)
      case 'poll':
        if (machine === null) return this.#refuse(respond)
        this.#watchers ??= new Watchers(this)
        return this.#watchers.poll(machine, request, respond)
      case 'state':
        return this.group.read(() => this.#stateAt(request.n), {
          done: respond,
          failed: (error) => this.group.confirm(() => respond(failureOf(error))),
        })
      case 'report':
      case 'result':
        if (machine === null) return this.#refuse(respond)
        if (this.group.driver?.serve) return this.group.driver.serve(this, request, respond)
        return respond(failure(invalidArgument('the kind', request.kind, 'a workflow')))
      case 'unpark':
        this.#setParked(null)
        return this.group.commits.afterAll(() => respond({ is: 'outcomes', outcomes: [encode({})] }))
      default:
        return assertNever(request)
    }
  }

  /** Runs `action` once no load is going on; never, if the group is no longer owned. */
  whenLoaded(action: () => void): void {
    if (this.#waiting !== null) this.#waiting.push(action)
    else if (this.group.phase === 'owned') action()
  }

  onCommitted(): void {
    this.#watchers?.publish()
    this.attend()
  }

  /** Fires the timers that are due, sends messages, and sets the alarm for what comes next. */
  attend(): void {
    const machine = this.#machine
    const { group } = this
    if (machine === null || machine.owed.wake === null || group.phase !== 'owned') return
    const { owed } = machine
    const nowMs = group.nowMs()
    if (nowMs < this.#pausedUntilMs) return group.wakeAt(this.key.id, this.#pausedUntilMs)
    // Timers wait for the commit of the last ones, or one that sets itself again would outrun the store.
    const mustWait = owed.firstTimerMs > nowMs || this.#fired > this.committed
    const timers = mustWait ? [] : [...owed.timers].sort(([, a], [, b]) => a - b)
    for (const [name] of timers) {
      const isDue = (owed.timers.get(name) ?? Number.POSITIVE_INFINITY) <= nowMs
      if (isDue && !this.#handle(machine, () => machine.fire(name, nowMs))) return
      this.#fired = machine.n
    }
    const moved = machine.maybeMoveWake(nowMs)
    if (moved !== null) this.#record(machine, moved)
    if (owed.messages.size > 0) this.#outbox ??= new Outbox(this)
    const retryMs = this.#outbox?.deliver(owed.messages.values(), nowMs) ?? Number.POSITIVE_INFINITY
    const timerMs = owed.firstTimerMs > nowMs ? owed.firstTimerMs : Number.POSITIVE_INFINITY
    const nextMs = Math.min(timerMs, retryMs, machine.wakeMovesAtMs)
    if (Number.isFinite(nextMs)) group.wakeAt(this.key.id, nextMs)
  }

  /** Returns whether the message is no longer owed. */
  settle(message: OwedMessage, outcome: Outcome): boolean {
    const machine = this.#machine
    if (machine === null) return false
    if (!machine.owed.messages.has(message.id)) return true
    return this.#handle(machine, () => machine.settle(message, outcome, this.group.nowMs()))
  }

  /** A step of its driver, with further rows. Returns false if it could not be taken. */
  step<T>(handler: (turn: T) => void, rows: readonly RowWrite[] = []): boolean {
    const machine = this.#machine
    if (machine === null || this.group.phase !== 'owned') return false
    return this.#handle(machine, () => {
      const step = machine.step(handler as (turn: unknown) => void, this.group.nowMs())
      step.rows.push(...rows)
      return step
    })
  }

  /** Deletes an idle entity, which has these rows besides its marks. Calls wait, and then find a new one. */
  erase(rows: readonly RowWrite[]): void {
    const { at, listing } = this.#machine!
    const tally = this.group.commits.add(rows, { id: this.key.id, before: listing, after: null })
    tally.erasedAt = Math.max(tally.erasedAt, at)
    this.#machine = null
    this.#recent = null
    this.#fired = 0
    this.#waiting = []
    this.group.commits.afterAll(() => (this.#waiting!.length === 0 ? this.group.evict(this, at) : this.#read()))
  }

  /** Called every `recentCallsMs`. */
  sweep(nowMs: number, kept: { bytes: number }): void {
    const machine = this.#machine
    const wasUsed = this.usedMs > nowMs
    if (wasUsed) this.usedMs = nowMs
    // More slowly during searches, which would else never catch up.
    if (machine !== null && (this.#searches === null || ++this.#sweepsInSearch % SEARCH_SWEEPS === 0)) {
      if (this.#recent!.age(machine)) machine.limits.met('recentCallsMs')
    }
    if (this.#watchers?.sweep(nowMs, kept) === false) this.#watchers = null
    // A watchdog's suspicion ends without a word to this host, and so may a failure of the store.
    if (this.#problem !== null && this.#waiting === null && (wasUsed || this.#isSuspect)) this.#read()
  }

  pack(): void {
    this.#machine?.pack()
  }

  /** Runs code of the user. */
  guard<T>(action: () => T): T {
    const { watchdog } = this.group.host.ports
    if (!this.staysUnpacked) this.group.host.memory.unpacked(this)
    watchdog.enter(this.key)
    try {
      return action()
    } finally {
      watchdog.leave()
    }
  }

  /** Drops the machine, and loads it again once its rows are committed. */
  #reload(): void {
    this.#machine = null
    this.#waiting = []
    this.group.commits.afterAll(() => this.#read())
  }

  #read(isForWatcher = false): void {
    this.#waiting ??= []
    const finish = (problem: Failure | null) => {
      const waiting = this.#waiting!
      this.#waiting = null
      this.#problem = problem
      if (problem === null) this.group.driver?.onChange(this, 'loaded')
      this.attend()
      for (const action of waiting) this.whenLoaded(action)
    }
    const then = {
      done: (stored: Stored) => finish(this.#install(stored)),
      failed: (error: unknown) => finish(failureOf(error)),
    }
    this.group.read(() => readTail(this.group.host.ports.db, this.key), then, isForWatcher ? this.key.id : undefined)
  }

  /** Returns why the entity can't run, or null. */
  #install({ tail, snapshotAt, parked }: Stored): Failure | null {
    if (parked !== null && this.group.nowMs() < parked.untilMs) {
      this.#isSuspect = Number.isFinite(parked.untilMs)
      const name = nameOf(this.key)
      const advice = `After mending it: holdfast entity ${name} --app ${this.key.group[0]} --unpark`
      return failure({ code: 'SUSPENDED', message: `${name} is parked: ${parked.reason}. ${advice}` })
    }
    try {
      this.#machine = this.#fold(tail)
    } catch (error) {
      // The rows may be those of a higher shape, which has taken the group without this host knowing.
      if (this.#problem === null) this.group.confirm(() => this.#log(error as HoldfastError))
      return failureOf(error)
    }
    // Only a host that has lost the group finds other commits than those that it wrote.
    if (this.#recent !== null && this.#machine.n !== this.committed) throw new Fenced(undefined)
    this.committed = this.#machine.n
    this.group.host.memory.grow(0, this.bytes)
    if (this.#recent === null) {
      const commits = tail?.commits ?? []
      this.#recent = new RecentCalls({ n: this.committed - commits.length, at: snapshotAt })
      for (const { call } of commits) if (call !== undefined) this.#recent.add(call.id)
    } else {
      const step = this.#machine.maybeCatchUpSnapshot(this.group.nowMs())
      if (step !== null) this.#record(this.#machine, step)
    }
    return null
  }

  #fold(tail: Tail | null): Machine {
    const { definition, host } = this.group
    return this.guard(() => new Machine(definition, this.key, tail, host.ports.limits))
  }

  #refuse(respond: Respond): void {
    const problem = this.#problem!
    this.group.confirm(() => respond(problem))
  }

  #call(request: OpenCalls): void {
    const { calls, respond, found, searched } = request
    const machine = this.#machine
    if (machine === null) return this.#refuse(respond)
    const { limits } = machine
    const recent = this.#recent!
    const nowMs = this.group.nowMs()
    if (calls.some(({ since }) => limits.exceeds('sinceAheadMsMax', since - nowMs))) {
      return respond(unavailable("the time of a call is ahead of the cluster's, as far as its host knows that"))
    }
    // Also after a search: another copy of the call may have run meanwhile.
    if (calls.some((call) => found?.has(call.id) !== true && recent.mayHaveRun(call, searched))) {
      return this.#searches === null ? this.#search([request]) : void this.#searches.push(request)
    }
    const outcomes: Uint8Array[] = []
    const { load, slice } = this.group.host
    let bytes = -load.bytes
    for (const call of calls) {
      const known = found?.get(call.id) ?? (this.#mayBeErased(machine, call) ? tooOld(this.key) : undefined)
      // A request may contain one idempotency key twice.
      if (known === undefined && outcomes.length > 0 && recent.has(call.id)) break
      if (known === undefined && slice.isUsedUp()) break
      outcomes.push(known ?? this.#run(machine, call, nowMs))
      bytes += outcomes.at(-1)!.length
      if (this.#machine === null || limits.exceeds('messageBytesTarget', bytes + load.bytes)) break
    }
    if (outcomes.length === 0) return respond(overloaded(machine.definition.kind))
    this.group.commits.afterAll(() => respond({ is: 'outcomes', outcomes }))
  }

  /** Whether the call may have run in an earlier entity with this id. */
  #mayBeErased({ n, created }: Machine, { since }: Call): boolean {
    const { erasedAt } = this.group.fence.summary
    return erasedAt > 0 && since <= erasedAt && (n === 0 || created > since)
  }

  #run(machine: Machine, call: Call, nowMs: number): Uint8Array {
    const { step, outcome, failure } = this.guard(() => machine.call(call, nowMs))
    this.#recent!.add(call.id)
    this.#record(machine, step)
    if (failure === null) this.#callFailures = 0
    else if (failure.code !== 'INVALID_ARGUMENT') this.#log(failure)
    // An error before the first event costs no load and does not count, or wrong arguments would park any entity.
    if (machine.isStale && failure?.code === 'COMMAND_FAILED') this.#failed(machine, failure, ++this.#callFailures)
    else if (machine.isStale) this.#reload()
    return outcome
  }

  /** One search serves all requests that came while the last one ran. Other calls go on meanwhile. */
  #search(requests: readonly OpenCalls[]): void {
    const { group } = this
    this.#searches = []
    const finish = (each: (request: OpenCalls) => void) => {
      for (const request of requests) each(request)
      const next = this.#searches!
      this.#searches = null
      if (next.length > 0) this.#search(next)
    }
    group.commits.afterAll(() => {
      group.read(() => searchLog(group.host.ports, this.key, this.committed, requests), {
        done: () => finish((request) => this.whenLoaded(() => this.#call(request))),
        failed: (error) => finish(({ respond }) => respond(failureOf(error))),
      })
    })
  }

  #look(machine: Machine, { kind, view, args, isStale }: LookRequest, respond: Respond): void {
    const { n, limits } = machine
    const { load, slice } = this.group.host
    if (limits.exceeds('hostBytesMax', load.viewBytes) || slice.isUsedUp()) return respond(overloaded(kind))
    const outcome = this.guard(() => machine.view(view, args))
    this.group.holdView(outcome.length)
    const send = () => {
      this.group.holdView(-outcome.length)
      respond({ is: 'outcomes', outcomes: [outcome] })
    }
    const answer = () => (n <= this.committed ? send() : this.group.commits.afterAll(send))
    if (isStale) answer()
    else this.group.confirm(answer)
  }

  async #stateAt(n: number | null): Promise<Reply> {
    const { db, limits } = this.group.host.ports
    let { tail } = await readTail(db, this.key)
    const last = tail?.n ?? 0
    if (n !== null && n > last) throw invalidArgument('n', n, `at most ${last}, the last commit of ${nameOf(this.key)}`)
    if (n !== null && n < last) tail = (await readTail(db, this.key, n)).tail
    if (tail === null && n !== null && n > 0) throw trimmed(this.key, n)
    const reply = { n: n ?? last, state: this.#fold(tail).state }
    return { is: 'outcomes', outcomes: [encodeChecked('the state', { reply }, limits)] }
  }

  /** Takes a step for something that is owed. Returns false if its handler failed. */
  #handle(machine: Machine, take: () => Step): boolean {
    try {
      this.#record(machine, this.guard(take))
      this.#handlerFailures = 0
      return true
    } catch (error) {
      if (!(error instanceof HoldfastError)) throw error
      const { group } = this
      this.#log(error)
      this.#pausedUntilMs = group.nowMs() + backoffMs(group.host.ports.random, this.#handlerFailures, HANDLER_BACKOFF)
      group.wakeAt(this.key.id, this.#pausedUntilMs)
      this.#failed(machine, error, ++this.#handlerFailures)
      return false
    }
  }

  #failed(machine: Machine, error: HoldfastError, times: number): void {
    if (machine.limits.exceeds('failuresMax', times + 1)) {
      this.group.host.ports.logger.log('error', `${nameOf(this.key)} is parked after ${times} failures in a row`)
      this.#setParked({ reason: `${times} failures in a row, the last: ${error.message}`.toWellFormed() })
    } else if (machine.isStale) this.#reload()
  }

  #setParked(parked: Parked | null): void {
    this.#callFailures = 0
    this.#handlerFailures = 0
    this.#pausedUntilMs = 0
    this.group.commits.add(parkedRows(this.key, parked))
    this.#reload()
  }

  #record(machine: Machine, step: Step): void {
    const { group } = this
    const { n } = step
    this.usedMs = Number.POSITIVE_INFINITY
    group.commits.addStep(step)
    group.commits.afterAll(() => {
      this.committed = n
      group.justCommitted.add(this)
    })
    this.#watchers?.record(machine, step)
    if (!machine.isStale) group.driver?.onChange(this, step)
    if (step.hasSnapshot) this.#maybeTrim(machine)
  }

  #maybeTrim({ created, definition }: Machine): void {
    const beforeMs = this.group.nowMs() - definition.historyMs
    if (beforeMs < Math.max(created, this.#trimmedMs) + definition.historyMs / 4) return
    this.#trimmedMs = beforeMs
    this.group.host.trimSoon(this.key, beforeMs)
  }

  #log(error: HoldfastError): void {
    let { cause } = error
    while (cause instanceof HoldfastError && cause.cause !== undefined) cause = cause.cause
    this.group.host.ports.logger.log('error', error.message, { error: cause })
  }
}
