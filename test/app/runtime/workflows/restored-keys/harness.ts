/** Backs up an app, lets it go on, restores the backup into a new cluster, and resumes it against the same provider. */

import { expect } from 'vitest'
import { z } from 'zod'
import { type TaskContext, task, workflow } from '../../../../../src/app/index.js'
import { resumeApp } from '../../../../../src/platform/deploy/pause.js'
import { SimCluster } from '../../../../../src/testing/simulator/cluster.js'
import type { SimHost } from '../../../../../src/testing/simulator/hosts/host.js'
import { SimHosts } from '../../../../../src/testing/simulator/hosts/hosts.js'
import { SeededRandom } from '../../../../../src/testing/simulator/world/random.js'
import { BackupWorkload } from '../../../../sim/store/backups.js'
import { startRestoredCluster } from '../../../../sim/store/restore.js'

const APP = 'test'
const ONE_NODE = { nodes: 1, replicas: 1 }
const PHASE_MS_MAX = 600_000
const SETTLE_MS = 1_000
const LIMITS = { timerIndexPeriodMs: 1_000 }

export type Phase = (app: SimHost) => Promise<unknown>

export interface RestoreCase {
  readonly title: string
  readonly modules: readonly object[]
  /** What happens before the backup, between the backup and the loss of the cluster, and after the restore. */
  readonly before?: Phase
  readonly lost: Phase
  /** By default, `lost` is repeated. */
  readonly after?: Phase
  /** What the provider must have carried out in the end, and what it must have ignored as a repetition. */
  readonly charged: readonly string[]
  readonly ignored?: readonly string[]
}

/** What lies outside the clusters. */
class World {
  isRestored = false
  hosts!: SimHosts
  readonly charges = new Map<string, string>()
  readonly ignored: string[] = []
}

export let world = new World()

/** Like a payment provider, this ignores a request whose key it knows. */
export function provide(key: string, what: string): void {
  if (world.charges.has(key)) world.ignored.push(what)
  else world.charges.set(key, what)
}

/** Returns the body of an inline step. */
export function charging(what: string) {
  return ({ idempotencyKey }: TaskContext) => provide(idempotencyKey, what)
}

export function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => world.hosts.all[0]!.process.clock.setTimer(ms, resolve))
}

/** Returns `a` and `b`, in the opposite order after the restore. */
export function arrivals(): string[] {
  return world.isRestored ? ['b', 'a'] : ['a', 'b']
}

/** Resolves in the order of `arrivals`. */
export function arrival(item: string): Promise<void> {
  return sleep(10 + 300 * arrivals().indexOf(item))
}

export const shards = 1
export const charge = task('charge', (ctx, what: string) => provide(ctx.idempotencyKey, what))
export const pay = workflow('pay', { shards, input: z.string() }, (ctx, what: string) =>
  ctx.step('charge', charging(what)),
)

/** It is a production host, because one in development refuses the keys of most steps without a subject. */
export function addHost(name: string, modules: readonly object[]): Promise<SimHost> {
  return world.hosts.add('host', { name, modules: [charge, pay, ...modules], limits: LIMITS, checkReplay: false })
}

export async function runWithRestore({ modules, before, lost, after = lost }: RestoreCase) {
  world = new World()
  const original = new SimCluster({ seed: 1, ...ONE_NODE })
  await original.start()
  world.hosts = new SimHosts(original)
  const app = await original.run(() => addHost(APP, modules))
  if (before !== undefined) await runPhase(original, app, before)
  const backups = new BackupWorkload(original, new SeededRandom(1))
  await original.run(() => backups.backup().snapshot({ isFull: true }))
  await runPhase(original, app, lost)

  const restored = await startRestoredCluster(original, backups, { version: null, seed: 2, ...ONE_NODE })
  const db = restored.client()
  world.isRestored = true
  world.hosts = new SimHosts(restored)
  await restored.run(() => resumeApp({ db, clock: restored.clientCore().process.clock, app: APP }))
  await runPhase(restored, await restored.run(() => addHost(APP, modules)), after)
  await restored.run(() => world.hosts.check(db))
  expect([...original.violations, ...restored.violations]).toEqual([])
  return { charged: [...world.charges.values()].sort(), ignored: world.ignored.sort() }
}

async function runPhase(cluster: SimCluster, app: SimHost, phase: Phase): Promise<void> {
  await cluster.run(() => phase(app), PHASE_MS_MAX)
  await cluster.runFor(SETTLE_MS)
}
