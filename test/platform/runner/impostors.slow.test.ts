// A thief with `runner:wiki` uses the name of a runner that has only the shop. Another runner has both apps, and reads both.
import { expect, it } from 'vitest'
import { fn } from '../../../src/app/index.js'
import { deployKeys } from '../../../src/common/base/app-keys.js'
import { EMPTY_PLAN, type RunnerRow } from '../../../src/platform/deploy/rows.js'
import type { Runner } from '../../../src/platform/runner/types.js'
import { SETTINGS } from '../../sim/serverless/model.js'
import { APP, type Platform, withRunner } from '../../sim/serverless/platform.js'

const WIKI = 'wiki'
const VICTIM = 'of the shop'
const PROGRAM = {
  settings: { ...SETTINGS, idleTimeoutMs: 60_000 },
  load: () => [fn('greet', { shards: 1 }, () => 'hi')],
}

/** The shared runner is the shop's scaler, but has no memory for its hosts. */
function withSharedRunner(body: (platform: Platform, shared: Runner) => Promise<void>): Promise<void> {
  return withRunner(
    async (platform, shared) => {
      await platform.addMachine({ name: VICTIM, apps: [APP] })
      await platform.sleep(3_000)
      await body(platform, await shared.started)
    },
    { name: 'shared', apps: [APP, WIKI], memoryMb: 1 },
  )
}

/** Registers for the wiki as the victim, and writes heartbeats for some seconds. */
async function impersonate(platform: Platform, claims: Partial<RunnerRow>): Promise<void> {
  const { db } = platform
  const row = await db.get<RunnerRow>(deployKeys.appRunner(APP, VICTIM))
  await db.put(deployKeys.appRunner(WIKI, VICTIM), { ...row, ...claims })
  await db.put(deployKeys.runnersChanged(), null)
  for (let second = 0; second < 6; second++) {
    await db.put(deployKeys.appRunnerHeartbeat(WIKI, VICTIM), { processes: [], isDraining: false })
    await platform.sleep(1_000)
  }
}

it("an impostor's dead address does not take the shop's host out of service", () =>
  withSharedRunner(async (platform, shared) => {
    const dead = await platform.addMachine({ apps: [WIKI] })
    dead.crash()
    await platform.deploy(PROGRAM, { minHealthyTime: 0 })
    await impersonate(platform, { probeAddress: dead.name })
    expect(shared.whyNotReady(APP)).toBeNull()
    expect(await shared.httpAddresses(APP, AbortSignal.abort())).toHaveLength(1)
  }))

it("the wiki's plan cannot reserve the memory of a runner that does not have the wiki", () =>
  withSharedRunner(async (platform, shared) => {
    const host = { id: 1, generation: 1, release: 1, createdAt: 0, phase: 'starting', httpAddress: null, tasks: null }
    const hosts = [{ ...host, runner: VICTIM, memoryMb: 1_000_000 }]
    await platform.db.put(deployKeys.plan(WIKI), { ...EMPTY_PLAN, hosts, lastHostId: 1 })
    await platform.deploy(PROGRAM, { minHealthyTime: 0 })
    expect(shared.demand()).toMatchObject([{ app: APP }])
    expect(platform.children(APP)).toHaveLength(1)
  }))

it("an impostor's live address does not hide that the shop's host is unreachable", () =>
  withSharedRunner(async (platform, shared) => {
    const [proxy, victim] = platform.machines
    const accomplice = await platform.addMachine({ apps: [WIKI] })
    await platform.deploy(PROGRAM, { minHealthyTime: 0 })
    platform.network.cut(proxy!, victim!, { includesNodes: false })
    await impersonate(platform, { probeAddress: accomplice.name })
    expect(shared.whyNotReady(APP)).toContain('unreachable')
    expect(await platform.status()).toMatchObject({ state: 'unreachable' })
  }))

it('a starved wiki takes no host from a runner that does not have the wiki', () =>
  withSharedRunner(async (platform) => {
    await platform.deploy(PROGRAM, { minHealthyTime: 0 })
    await platform.sleep(15_000)
    await platform.db.put(deployKeys.plan(WIKI), { ...EMPTY_PLAN, starvedMb: 2 })
    await impersonate(platform, { memoryMb: 0, apps: [APP, WIKI] })
    expect(platform.plans.get(APP)).toMatchObject({ hosts: [{ id: 1, phase: 'ready' }], preemptible: [1] })
  }))

it('a starved wiki does not keep the shop from a second host on a runner without the wiki', () =>
  withSharedRunner(async (platform, shared) => {
    await platform.addMachine({ name: 'also of the shop', apps: [APP] })
    await platform.db.put(deployKeys.plan(WIKI), { ...EMPTY_PLAN, starvedMb: 1_000_000 })
    await platform.deploy(PROGRAM, { minHealthyTime: 0 })
    await platform.sleep(10_000)
    expect(shared.demand()).toMatchObject([{ app: APP, hosts: 2 }])
  }))
