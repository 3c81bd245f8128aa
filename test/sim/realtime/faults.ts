import type { SimHost } from '../../../src/testing/simulator/hosts/host.js'
import { HOST_FAULTS, scheduleHostFaults } from '../../../src/testing/simulator/hosts/host-faults.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { scheduleOverload } from '../entities/overload.js'
import type { World } from '../entities/world.js'
import type { Audience } from './audience.js'
import type { Page } from './page.js'
import type { Servers } from './servers.js'

/** It is longer than a lease and the grace period together. */
const LONG_PAUSE_MS = 15_000
/** The longest break of a connection that must cause no handler to run. */
const BREAK_MS_MAX = 5_000

interface Scene {
  readonly world: World
  readonly servers: Servers
  readonly audience: Audience
  readonly random: SeededRandom
}

/** The faults that must not disconnect a player, as long as they come one at a time. Each resolves when it is over. */
const EPISODES = {
  reload: ({ audience }) => audience.reload(),
  'stalled network': (scene) => disturb(scene, somePages(scene), 'stalled'),
  'slow network': (scene) => disturb(scene, somePages(scene), 'slow'),
  'burst of reconnects': (scene) => disturb(scene, scene.audience.pages, 'unreachable'),
  async 'reset by a proxy'(scene) {
    for (const page of somePages(scene)) page.cutAtClient()
  },
  'server deployed': ({ servers }) => servers.replaceOldest(),
  'server killed': (scene) => kill(scene, [scene.random.pick(scene.servers.members)]),
  /** The server finds the sockets of callers who have vanished, and been disconnected, still open. */
  async 'server paused'(scene) {
    const server = scene.random.pick(scene.servers.members)
    for (const visitor of scene.audience.visitors) if (visitor.usesServer(server)) visitor.vanish()
    await pause(scene, [server])
  },
  'host killed': (scene) => kill(scene, hostsOf(scene).slice(0, 1)),
  'host paused': (scene) => pause(scene, hostsOf(scene).slice(0, 1)),
  'all hosts paused': (scene) => pause(scene, hostsOf(scene)),
  /** Only the timer index can then tell the new owner of the visitors. */
  async blackout(scene) {
    for (const visitor of scene.audience.visitors) visitor.vanish()
    await kill(scene, [...hostsOf(scene), ...scene.servers.members])
  },
} satisfies Record<string, (scene: Scene) => Promise<void>>

export const EPISODE_NAMES = Object.keys(EPISODES) as (keyof typeof EPISODES)[]

/** Injects one fault after another until the world is healed. `gapMs` is the least time between two. */
export async function runEpisodes(scene: Scene, gapMs: number): Promise<void> {
  const { world, random } = scene
  for (;;) {
    await world.sleep(gapMs + random.between(0, 1_500))
    if (world.isHealed) return
    await runEpisode(scene, random.pick(EPISODE_NAMES))
  }
}

/**
 * Injects a fault whose effect the rest of the run would hide: the fleet replaces a paused host, and a new visitor makes
 * a host load its room.
 */
export function runLastEpisode(scene: Scene): Promise<void> {
  return runEpisode(scene, scene.random.pick(['all hosts paused', 'blackout'] as const))
}

function runEpisode(scene: Scene, name: keyof typeof EPISODES): Promise<void> {
  const { world } = scene
  world.count(`fault: ${name}`)
  world.cluster.trace.event(world.cluster.nowMs, 'plan', name)
  return EPISODES[name](scene)
}

/** Gives the servers the same random faults as hosts, such as partitions from the store or from the hosts. */
export function injectServerFaults({ world, servers }: Scene): void {
  const untilMs = world.cluster.nowMs + world.plan.store.healedMs
  const mayInject = () => {
    world.count('faults of servers')
    return true
  }
  for (const server of servers.members)
    scheduleHostFaults(world.hosts, server, { untilMs, kinds: HOST_FAULTS, gapMs: world.plan.faultGapMs, mayInject })
  if (world.plan.overloads) for (const server of servers.members) scheduleOverload(world, server, untilMs)
}

function somePages({ audience, random }: Scene): Page[] {
  return audience.pages.filter(() => random.chance(0.6))
}

function hostsOf({ world }: Scene): SimHost[] {
  return world.hosts.all.filter(({ state, endpoint }) => state === 'up' && endpoint.startsWith('host'))
}

async function disturb({ world, random }: Scene, pages: readonly Page[], network: 'stalled' | 'slow' | 'unreachable') {
  for (const page of pages) page.setNetwork(network)
  await world.sleep(random.pick([0.1, 0.6, 0.99]) * BREAK_MS_MAX)
  for (const page of pages) page.setNetwork('healthy')
}

async function kill({ world, audience, random }: Scene, victims: readonly SimHost[]): Promise<void> {
  const running = victims.filter(({ state }) => state === 'up')
  for (const victim of running) {
    victim.crash()
    // If the whole machine is lost, nobody resets its sockets.
    if (random.chance(0.5)) for (const page of audience.pages) page.cut(victim)
  }
  await world.sleep(random.between(0, 2_000))
  for (const victim of running) if (victim.state === 'crashed') world.hosts.restartInBackground(victim)
}

async function pause({ world }: Scene, victims: readonly SimHost[]): Promise<void> {
  for (const victim of victims) victim.pause()
  await world.sleep(LONG_PAUSE_MS)
  for (const victim of victims) victim.resume()
}
