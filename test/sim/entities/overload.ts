import { every } from '../../../src/app/runtime/base/timing.js'
import type { SimHost } from '../../../src/testing/simulator/hosts/host.js'
import type { World } from './world.js'

const OVERLOAD_MS = 4_000
const WORK_MS = 10
/** The timer of a busy process fires only once in a slice, so each tick brings work for three slices. */
const PIECES_PER_TICK = 15

/** Lets strangers flood a process once before `untilMs`, so that the workload's own requests are delayed and refused. */
export function scheduleOverload(world: World, host: SimHost, untilMs: number): void {
  const { cluster } = world
  const random = cluster.random.fork(`overload of ${host.endpoint}`)
  const latestMs = untilMs - cluster.nowMs - OVERLOAD_MS
  if (latestMs <= 0) return
  cluster.scheduler.schedule(random.between(0, latestMs), () =>
    flood(world, host, random.pick(['call', 'request'] as const)),
  )
}

export function flood(
  world: Pick<World, 'cluster' | 'count'>,
  { process, scheduler }: SimHost,
  queue: 'call' | 'request',
): void {
  const submit = scheduler[queue].bind(scheduler)
  scheduler[queue] = (client, { run, refuse }) => {
    const countAndRefuse = () => {
      world.count('requests shed')
      refuse?.()
    }
    submit(client, { run, refuse: refuse && countAndRefuse })
  }
  let strangers = 0
  const stop = every(process.clock, WORK_MS, () => {
    for (let piece = 0; piece < PIECES_PER_TICK; piece++) {
      strangers++
      submit(`stranger ${strangers}`, { run: () => process.spend(WORK_MS), refuse() {} })
    }
  })
  world.cluster.scheduler.schedule(OVERLOAD_MS, stop)
}
