// The rules of the game, as plain functions. Distances are in pixels, and times in ticks of 50 ms.
import type { Immutable } from 'holdfast/app'

export const FIELD = {
  size: 1_200,
  sight: 300,
  runnerRadius: 20,
  pillarRadius: 55,
  pillars: [300, 600, 900].flatMap((x) => (x === 600 ? [600] : [300, 900]).map((y) => ({ x, y }))),
}
const GEMS = 60
const REACH = 34
const SPEED = 11
const DASH = { speed: 30, ticks: 5, cooldown: 40, stun: 25 }

export interface Point {
  x: number
  y: number
}

/** A direction, and a count of dashes. A flag could be missed, because a tick sees only the latest input. */
export interface Input extends Point {
  dashes: number
}

interface Runner extends Point {
  name: string
  seat: number
  angle: number
  dashes: number
  dashedAt: number
  stunnedUntil: number
}

export interface World {
  tick: number
  runners: Runner[]
  gems: (Point & { points: number })[]
}

export const distance = (a: Point, b: Point) => Math.hypot(a.x - b.x, a.y - b.y)

export function newWorld(names: string[]): World {
  const runners = names.map((name, seat) => {
    const angle = (2 * Math.PI * seat) / names.length
    const start = clearOfWalls(step({ x: FIELD.size / 2, y: FIELD.size / 2 }, angle, 200))
    return { name, seat, ...start, angle, dashes: 0, dashedAt: -DASH.cooldown, stunnedUntil: 0 }
  })
  return { tick: 0, runners, gems: Array.from({ length: GEMS }, newGem) }
}

/** Runs one tick with the input of each seat, and returns the gems that were picked up. */
export function advance(world: World, inputs: (Input | undefined)[]): { seat: number; points: number }[] {
  world.tick++
  const pickups = []
  for (const runner of world.runners) {
    const input = inputs[runner.seat]
    if (input === undefined || world.tick < runner.stunnedUntil) continue
    move(world, runner, input)
    const at = world.gems.findIndex((gem) => distance(gem, runner) < REACH)
    if (at < 0) continue
    pickups.push({ seat: runner.seat, points: world.gems[at]!.points })
    world.gems[at] = newGem()
  }
  return pickups
}

/** The fog of war. What a player cannot see never leaves the server, and a stranger sees nothing. */
export function seenBy({ tick, runners, gems }: Immutable<World>, viewer: string | null) {
  const own = runners.find(({ name }) => name === viewer)
  if (own === undefined) return null
  const isVisible = (point: Point) => distance(own, point) <= FIELD.sight
  return {
    tick,
    charge: Math.min(1, (tick - own.dashedAt) / DASH.cooldown),
    gems: gems.filter(isVisible),
    runners: runners.filter(isVisible).map(({ name, seat, x, y, angle, stunnedUntil }) => {
      return { name, seat, x, y, angle, isStunned: tick < stunnedUntil }
    }),
  }
}

function move({ tick, runners }: World, runner: Runner, input: Input): void {
  if (input.dashes > runner.dashes && tick >= runner.dashedAt + DASH.cooldown) runner.dashedAt = tick
  runner.dashes = input.dashes
  const isDashing = tick < runner.dashedAt + DASH.ticks
  const throttle = Math.min(1, Math.hypot(input.x, input.y))
  if (throttle > 0) runner.angle = Math.atan2(input.y, input.x)
  Object.assign(runner, clearOfWalls(step(runner, runner.angle, isDashing ? DASH.speed : throttle * SPEED)))
  if (!isDashing) return
  const rammed = runners.filter((other) => other !== runner && distance(other, runner) < 2 * FIELD.runnerRadius)
  for (const other of rammed) other.stunnedUntil = tick + DASH.stun
}

function newGem(): World['gems'][number] {
  const place = clearOfWalls({ x: FIELD.size * Math.random(), y: FIELD.size * Math.random() })
  return { ...place, points: Math.random() < 0.12 ? 5 : 1 }
}

function step({ x, y }: Point, angle: number, length: number): Point {
  return { x: x + length * Math.cos(angle), y: y + length * Math.sin(angle) }
}

/** Returns the nearest place where a runner fits, in whole pixels. */
function clearOfWalls(point: Point): Point {
  const gap = FIELD.pillarRadius + FIELD.runnerRadius
  const pillar = FIELD.pillars.find((each) => distance(each, point) < gap)
  const { x, y } = pillar ? step(pillar, Math.atan2(point.y - pillar.y, point.x - pillar.x), gap) : point
  const clamp = (at: number) => Math.round(Math.min(FIELD.size - FIELD.runnerRadius, Math.max(FIELD.runnerRadius, at)))
  return { x: clamp(x), y: clamp(y) }
}
