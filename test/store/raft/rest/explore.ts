import { assert } from '../../../../src/common/base/assert.js'
import { testConfig } from '../node.js'
import { type Member, World } from './world.js'

const { electionTicksMin, electionTicksMax } = testConfig
/** Enough for many elections with split votes. */
const SETTLED_TICKS = 20 * electionTicksMax

export interface Bounds {
  readonly size: number
  /** Steps after a beginning, and how many of them may be faults. */
  readonly depth: number
  readonly faults: number
}

interface Step {
  readonly name: string
  /** What a fault may add to the term if it is the only one. */
  readonly terms?: number
  take(world: World): void
}

const rest: Step = { name: 'long rest', take: (world) => world.run(electionTicksMax + 2) }
const interval: Step = { name: 'interval', take: (world) => world.interval() }
const write: Step = { name: 'write', take: (world) => world.write() }
const heal: Step = { name: 'heal', take: (world) => world.heal() }
const timeout: Step = { name: 'timeout', take: (world) => world.run(electionTicksMin) }
/** Falling asleep, asleep, waking. */
const beginnings = [[interval], [rest], [rest, write]]

/**
 * Visits every sequence of steps within the bounds, and checks how the range goes on from there. A message that is not
 * delivered in a sequence is lost. Cores can't be copied, so each sequence is run from the start. Returns their number.
 */
export function explore({ size, depth, faults }: Bounds): number {
  const visit = (path: readonly Step[], left: number): number => {
    const world = new World(size)
    const had = path.filter(isFault)
    let next: Step[]
    try {
      for (const step of path) step.take(world)
      next = left === 0 ? [] : [...deliveries(world), interval, timeout, write, ...(had.length > 0 ? [heal] : [])]
      if (left > 0 && had.length < faults) next.push(...faultsOf(world))
      checkFuture(world, path)
    } catch (cause) {
      throw new Error(`${size} replicas: ${path.map(({ name }) => name).join(', ')}: ${cause}`, { cause })
    }
    return next.reduce((sum, step) => sum + visit([...path, step], left - 1), 1)
  }
  return beginnings.reduce((sum, beginning) => sum + visit(beginning, depth), 0)
}

const isFault = ({ terms }: Step) => terms !== undefined

function deliveries({ messages }: World): Step[] {
  return messages.map(({ type, from, to }, at) => ({
    name: `${type} ${from}>${to}`,
    take: (world) => world.deliver(at),
  }))
}

const ofOne: Record<string, (world: World, member: Member) => void> = {
  kill: (world, member) => world.kill(member),
  stop(_, member) {
    member.process = 'stopped'
  },
  restart: (_, member) => member.reboot(),
  wipe(_, member) {
    member.reboot()
    member.crash()
  },
  'lose state'(world, member) {
    member.isStateLost = true
    member.up.setFitness({ mayCampaign: false, needsSnapshot: true })
    world.turn(member)
  },
}

const ofTwo: Record<string, (world: World, from: Member, to: Member) => void> = {
  cut: (world, from, to) => world.cut(from, to),
  'lose session': (world, from, to) => world.loseSession(from, to),
}

function* faultsOf({ living, leader }: World): Generator<Step> {
  for (const { id } of living) {
    const own = (world: World) => world.members[id - 1]!
    for (const [name, take] of Object.entries(ofOne)) {
      yield { name: `${name} ${id}`, terms: id === 1 ? 2 : 0, take: (world) => take(world, own(world)) }
    }
    for (const { id: to } of living.filter((other) => other.id !== id)) {
      for (const [name, take] of Object.entries(ofTwo)) {
        yield { name: `${name} ${id}>${to}`, terms: 0, take: (w) => take(w, own(w), w.members[to - 1]!) }
      }
      if (id === leader?.id) yield { name: `transfer to ${to}`, terms: 2, take: (w) => own(w).up.transferLead(to) }
    }
  }
}

function checkFuture(world: World, path: readonly Step[]): void {
  world.messages = []
  checkLed(world, 'while the faults last')
  world.heal()
  checkLed(world, 'after healing')
  if (world.members.every(({ raft, isStateLost }) => raft !== null && !isStateLost)) {
    world.write()
    world.deliverAll()
    const rests = ({ up }: Member) =>
      up.isResting && up.leader === world.leader?.id && up.commit === world.leader.up.lastIndex
    assert(
      world.run(SETTLED_TICKS, () => world.members.every(rests)),
      'the range does not come to rest',
    )
  }
  // Intervals without deliveries are a fault of their own, and two voters split their votes at random.
  const faults = path.filter(isFault)
  if (faults.length > world.members.length - 2 || path.slice(1).includes(interval)) return
  const grown = Math.max(...world.living.map(({ up }) => up.term)) - 1
  assert(grown <= (faults[0]?.terms ?? 0), 'needless elections', grown)
}

/** Without a request, a majority gets a leader if it can have one, and that learns who needs a snapshot. */
function checkLed(world: World, when: string): void {
  const { living, members } = world
  const around = (one: Member) => living.filter((other) => world.isOpen(one, other) && world.isOpen(other, one))
  const mayLead = (one: Member) => !one.isStateLost && 2 * around(one).length > members.length
  const follows = (leader: Member, { up, isStateLost }: Member) =>
    up.leader === leader.id && up.commit === leader.up.lastIndex && !(isStateLost && leader.up.isResting)
  const leads = (one: Member) => mayLead(one) && around(one).every((other) => follows(one, other))
  world.run(electionTicksMax + electionTicksMin)
  if (living.some(mayLead))
    assert(
      world.run(SETTLED_TICKS, () => living.some(leads)),
      `no leader ${when}`,
    )
}
