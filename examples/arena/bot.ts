import { distance, FIELD, type Input, type Point, seenBy, type World } from './world.js'

/** Bots are slower than people, so that a newcomer can win. */
const THROTTLE = 0.6

/** A bot sees what a player would. It heads for the nearest gem, and sometimes rams a rival. */
export function botInput(world: World, name: string): Input {
  const own = world.runners.find((runner) => runner.name === name)!
  const { gems, runners } = seenBy(world, name)!
  const byDistance = (a: Point, b: Point) => distance(own, a) - distance(own, b)
  const rival = runners.find((other) => other.name !== name && !other.isStunned && distance(own, other) < 100)
  const victim = Math.random() < 0.02 ? rival : undefined
  const goal = victim ?? gems.toSorted(byDistance)[0] ?? { x: FIELD.size / 2, y: FIELD.size / 2 }
  // The wobble gets a bot around a pillar that stands exactly in its way.
  const angle = Math.atan2(goal.y - own.y, goal.x - own.x) + 0.3 * Math.sin(world.tick / 6 + own.seat)
  return { x: THROTTLE * Math.cos(angle), y: THROTTLE * Math.sin(angle), dashes: own.dashes + (victim ? 1 : 0) }
}
