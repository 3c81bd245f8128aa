import { hash } from 'node:crypto'
import { type Random, randomBelow } from '../../../../common/base/ports.js'
import type { JournalTurn } from '../../../model/workflow/api/types.js'
import { invalid } from '../../../model/workflow/graphs/graph.js'
import { callingPackage } from './calling-package.js'
import { unwatched } from './globals.js'
import type { AnyFunction, TurnValues } from './surroundings.js'
import { fractionOf, uuidOf } from './turn-random.js'

/** A turn that has drawn values has the mark `#seed:SEED`. Only a journal shows it, because it gives away tokens. */
const SEED_PREFIX = '#seed:'
/** The first turn of a round that reads a monotonic clock marks the time at which that clock was 0. */
const ORIGIN_PREFIX = '#origin:'
/** A turn that reads the clock more often than this is waiting for it to change. */
const CLOCK_READS_MAX = 1_000_000
/** Finding the caller takes about 10 µs. So once the program has drawn this many of a kind, the turn's others count as its own. */
const TRACED_DRAWS_MAX = 1_000

export interface NaturalSources {
  /** Makes the seeds. On a real host, it is cryptographically secure. */
  readonly random: Random
  /** A secret of the run. It seeds what changed code draws in a replayed turn that has no seed. */
  readonly cause: string
}

interface Turn {
  readonly at: number
  /** The list to which the turn's marks are added. */
  readonly marks: string[]
  readonly recorded: JournalTurn | null
}

/**
 * What the global clocks and random functions give one execution of a workflow function (decision 0125).
 *
 * A replay may draw more or fewer values than the live turn did, because a library draws only once in a process, or
 * only if it logs. So the number of draws is not compared, and each package has a sequence of its own for each kind of
 * value, as has the program.
 */
export class NaturalValues implements TurnValues {
  readonly #sources: NaturalSources
  readonly #onMisuse: (message: string) => void
  readonly #counts = new Map<string, number>()
  #turn!: Turn
  #turns = 0
  #seed: string | undefined
  #originMs: number | undefined
  #isOriginStored = false
  #clockReads = 0

  constructor(sources: NaturalSources, onMisuse: (message: string) => void) {
    this.#sources = sources
    this.#onMisuse = onMisuse
  }

  beginTurn(turn: Turn): void {
    const recorded = (prefix: string) =>
      turn.recorded?.patches?.find((mark) => mark.startsWith(prefix))?.slice(prefix.length)
    const origin = recorded(ORIGIN_PREFIX)
    this.#turn = turn
    this.#turns++
    this.#seed = recorded(SEED_PREFIX)
    if (origin !== undefined) this.#originMs = Number(origin)
    this.#isOriginStored ||= origin !== undefined
    this.#clockReads = 0
    this.#counts.clear()
  }

  /** @throws HoldfastError if the caller waits for the clock to change, which nothing else would end. */
  nowMs(): number {
    this.#clockReads++
    if (this.#clockReads <= CLOCK_READS_MAX) return this.#turn.at
    const problem = `the function has read the clock ${CLOCK_READS_MAX} times, but the clock stands still between steps`
    const message = `${problem}; wait with ctx.sleep, or move the loop into a step`
    this.#onMisuse(message)
    throw invalid(message)
  }

  /** Agrees with `performance.now()` in the process that first asks, and keeps its origin in any other. */
  uptimeMs(): number {
    const nowMs = this.nowMs()
    this.#originMs ??= nowMs - Math.floor(unwatched(() => performance.now()))
    // A replayed turn stores nothing, and may be the first to ask, as when only this process logs.
    if (!this.#isOriginStored && this.#turn.recorded === null) {
      this.#turn.marks.push(`${ORIGIN_PREFIX}${this.#originMs}`)
      this.#isOriginStored = true
    }
    return Math.floor(nowMs - this.#originMs)
  }

  number(wrapper: AnyFunction): number {
    return fractionOf(this.#draw('number', wrapper))
  }

  /** `max` is exclusive. The range has at most 48 bits, so the remainder of 256 has no measurable bias. */
  integer(wrapper: AnyFunction, { min, max }: { min: number; max: number }): number {
    return min + Number(BigInt(`0x${this.#draw('integer', wrapper).toString('hex')}`) % BigInt(max - min))
  }

  uuid(wrapper: AnyFunction): string {
    return uuidOf(this.#draw('uuid', wrapper), 4)
  }

  uuidV7(wrapper: AnyFunction): string {
    const bytes = this.#draw('uuidV7', wrapper)
    bytes.writeUIntBE(Math.floor(this.#turn.at), 0, 6)
    return uuidOf(bytes, 7)
  }

  /** Replayed bytes could end up in a pool that other code shares. What is committed must replay, so only live turns refuse. */
  refuseBytes(call: string): void {
    if (this.#turn.recorded !== null) return
    const advice = 'use crypto.randomUUID(), or move the call, or the library that makes it, into a step'
    this.#onMisuse(`the function called ${call} outside a step, which a replay cannot repeat; ${advice}`)
  }

  #draw(kind: string, wrapper: AnyFunction): Buffer {
    const isTraced = (this.#counts.get(`${kind} `) ?? 0) < TRACED_DRAWS_MAX
    const sequence = `${kind} ${isTraced ? callingPackage(wrapper) : ''}`
    const count = (this.#counts.get(sequence) ?? 0) + 1
    this.#counts.set(sequence, count)
    this.#seed ??= this.#newSeed()
    return hash('sha256', `${this.#seed} ${sequence} ${count}`, 'buffer')
  }

  #newSeed(): string {
    const { random, cause } = this.#sources
    if (this.#turn.recorded !== null) return `${cause} ${this.#turns}`
    const words = unwatched(() => Uint32Array.from({ length: 4 }, () => randomBelow(random, 2 ** 32)))
    const seed = Buffer.from(words.buffer).toString('base64url')
    this.#turn.marks.push(SEED_PREFIX + seed)
    return seed
  }
}
