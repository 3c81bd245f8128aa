import { createHash } from 'node:crypto'
import type { JournalTurn } from '../../../model/workflow/api/types.js'

/** A turn that has drawn values has the mark `#random:SEED:COUNT`. The name of a patch cannot contain "#". */
const MARK_PREFIX = '#random:'

type Marks = JournalTurn['patches']

/**
 * The values of `ctx.random` and `ctx.uuid` in one turn of a workflow function (decision 0125). Each value is a hash of
 * a seed and a counter. The seed is stored with the turn, so a replay draws the same values. A new seed is a hash of
 * all that the function has received, so even a turn that was lost in a restore from a backup draws the same values
 * when it is taken again.
 */
export class TurnRandom {
  readonly #marks: string[]
  readonly #markIndex: number
  readonly #seed: string
  #count = 0

  /**
   * Adds a mark to `marks`, the list of the current turn, and keeps it up to date. In a replay, the seed comes from
   * `recorded`, the marks in the journal. Otherwise it is `newSeed`.
   */
  constructor(marks: string[], recorded: Marks, newSeed: string) {
    this.#marks = marks
    this.#markIndex = marks.length
    this.#seed = drawsOf(recorded).seed ?? newSeed
    marks.push(this.#mark())
  }

  number(): number {
    return fractionOf(this.#draw())
  }

  uuid(): string {
    return uuidOf(this.#draw(), 4)
  }

  #draw(): Buffer {
    this.#count++
    this.#marks[this.#markIndex] = this.#mark()
    return createHash('sha256').update(this.#mark()).digest()
  }

  #mark(): string {
    return `${MARK_PREFIX}${this.#seed}:${this.#count}`
  }
}

/** Returns a number in [0, 1), made of 53 bits. */
export function fractionOf(bytes: Buffer): number {
  return Number(bytes.readBigUInt64BE() >> 11n) / 2 ** 53
}

/** Returns a UUID, whose fixed bits are set as in RFC 9562. */
export function uuidOf(bytes: Buffer, version: 4 | 7): string {
  bytes[6] = (bytes.readUInt8(6) & 0x0f) | (version << 4)
  bytes[8] = (bytes.readUInt8(8) & 0x3f) | 0x80
  return bytes.toString('hex', 0, 16).replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-')
}

/** Describes a change in the number of values that a turn draws, which would shift the later ones, or returns null. */
export function differenceInDraws(recorded: JournalTurn, replayed: JournalTurn): string | null {
  const before = drawsOf(recorded.patches).count
  const now = drawsOf(replayed.patches).count
  return before === now ? null : `the journal has ${before} of ctx.uuid and ctx.random, but the code asks for ${now}`
}

function drawsOf(marks: Marks): { seed: string | undefined; count: number } {
  const [, seed, count = 0] = marks?.find((mark) => mark.startsWith(MARK_PREFIX))?.split(':') ?? []
  return { seed, count: Number(count) }
}
