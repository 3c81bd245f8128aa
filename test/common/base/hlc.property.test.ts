import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { LogClock } from '../../../src/common/base/hlc.js'
import type { NodeId } from '../../../src/common/base/ids.js'
import { limits } from '../../../src/common/base/limits.js'
import { versionMs } from '../../../src/common/base/version.js'
import { times } from '../../support/property.js'

const EPOCH_MS = 1_700_000_000_000

/** Log time is corrected forward only if it is this far behind. */
const BEHIND_MS = 1_000

/** The actual situation: this node's clocks, and the offsets of the others'. */
interface World {
  wallMs: number
  monotonicMs: number
  readonly others: Map<number, number>
  lastMs: number | null
  lastMonotonicMs: number
}

type Command = fc.Command<World, LogClock>

function sortedWalls(world: World): number[] {
  const walls = [world.wallMs, ...[...world.others.values()].map((offsetMs) => offsetMs + world.monotonicMs)]
  return walls.sort((a, b) => a - b)
}

function lowerMedian(world: World): number {
  const walls = sortedWalls(world)
  return walls[Math.floor((walls.length - 1) / 2)]!
}

function upperMedian(world: World): number {
  const walls = sortedWalls(world)
  return walls[Math.floor(walls.length / 2)]!
}

class Passes implements Command {
  readonly #ms: number
  constructor(ms: number) {
    this.#ms = ms
  }
  check = () => true
  run(world: World): void {
    world.wallMs += this.#ms
    world.monotonicMs += this.#ms
  }
  toString = () => `${this.#ms} ms pass`
}

class Jumps implements Command {
  readonly #ms: number
  constructor(ms: number) {
    this.#ms = ms
  }
  check = () => true
  run(world: World): void {
    world.wallMs = Math.max(0, world.wallMs + this.#ms)
  }
  toString = () => `the wall clock jumps by ${this.#ms}`
}

class Observes implements Command {
  readonly #node: number
  readonly #offMs: number
  constructor(node: number, offMs: number) {
    this.#node = node
    this.#offMs = offMs
  }
  check = () => true
  run(world: World, clock: LogClock): void {
    const wallMs = EPOCH_MS + world.monotonicMs + this.#offMs
    world.others.set(this.#node, wallMs - world.monotonicMs)
    clock.observe({ node: this.#node as NodeId, wallMs, monotonicMs: world.monotonicMs })
  }
  toString = () => `the clock of node ${this.#node} is observed, off by ${this.#offMs}`
}

class Forgets implements Command {
  check = () => true
  run(world: World, clock: LogClock): void {
    world.others.clear()
    clock.requireMajorityOf(2)
    clock.invalidateReadings()
  }
  toString = () => 'all readings are invalidated'
}

class Reads implements Command {
  check = () => true
  run(world: World, clock: LogClock): void {
    const own = { wallMs: world.wallMs, monotonicMs: world.monotonicMs }
    const logMs = clock.logTimeMs(own)
    const median = lowerMedian(world)
    if (world.lastMs === null) expect(logMs).toBe(Math.floor(median))
    else {
      const elapsedMs = world.monotonicMs - world.lastMonotonicMs
      expect(logMs).toBeGreaterThanOrEqual(world.lastMs)
      const isSetForward = logMs === Math.floor(median) && median - world.lastMs - elapsedMs > BEHIND_MS
      // Log time runs at most a tenth faster or slower than real time, whatever was received; rounding takes up to one
      // more.
      if (!isSetForward) expect(logMs - world.lastMs).toBeLessThanOrEqual(1.1 * elapsedMs + 1)
      expect(logMs - world.lastMs).toBeGreaterThanOrEqual(0.9 * elapsedMs - 1)
      // It never moves further away from the median, or past it.
      const ran = world.lastMs + elapsedMs
      const [low, high] = [Math.min(ran, median), Math.max(ran, median)]
      expect(logMs).toBeGreaterThanOrEqual(Math.floor(low) - 1)
      expect(logMs).toBeLessThanOrEqual(Math.ceil(high) + 1)
    }
    expect(versionMs(clock.versionMax(own))).toBeGreaterThan(logMs)
    expect(clock.upperMedianMs(own)).toBe(upperMedian(world))
    expect(clock.differenceMs(own)).toBe(world.wallMs - median)
    world.lastMs = logMs
    world.lastMonotonicMs = world.monotonicMs
  }
  toString = () => 'log time is read'
}

const off = fc.constantFrom(0, 3, -7, 250, -250, 5_000, 3_600_000, -3_600_000)
const commands = fc.commands(
  [
    fc.constant(new Reads()),
    fc.nat(3_000).map((ms) => new Passes(ms)),
    off.map((ms) => new Jumps(ms)),
    fc.tuple(fc.integer({ min: 2, max: 5 }), off).map(([node, ms]) => new Observes(node, ms)),
    fc.constant(new Forgets()),
  ],
  { maxCommands: 60, size: 'max' },
)

it('log time never goes back, is at most a tenth too fast or slow unless it is corrected forward, and approaches the lower median of the known clocks', async () => {
  await fc.assert(
    fc.property(commands, (list) => {
      fc.modelRun(
        () => ({
          model: { wallMs: EPOCH_MS, monotonicMs: 0, others: new Map(), lastMs: null, lastMonotonicMs: 0 },
          real: new LogClock(limits),
        }),
        list,
      )
    }),
    times(150, 61),
  )
})
