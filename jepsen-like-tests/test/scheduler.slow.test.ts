import { describe, expect, it } from 'vitest'
import { HistoryRecorder } from '../clients/history.js'
import type { NodeProcess } from '../cluster/processes.js'
import type { ActiveFault, Nemesis, NemesisContext, NemesisFamily } from '../nemeses/types.js'
import { seeded } from '../runner/random.js'
import { NemesisScheduler } from '../runner/scheduler.js'

/** Nemeses that only record which faults are active. */
class Harness {
  readonly activeFaults: Nemesis[] = []
  readonly injected: string[] = []
  readonly tried = new Set<string>()
  familyConflicts = 0
  overlaps = 0

  nemesis(name: string, family: NemesisFamily, options: { canInject?: boolean; failsOnce?: boolean } = {}): Nemesis {
    const nemesis: Nemesis = {
      name,
      about: '',
      family,
      whyUnsupported: async () => null,
      inject: async () => {
        const hasFailed = this.tried.has(name)
        this.tried.add(name)
        if (options.canInject === false || (options.failsOnce === true && !hasFailed)) return null
        if (this.activeFaults.some((other) => other.family === family)) this.familyConflicts++
        if (this.activeFaults.length > 0) this.overlaps++
        this.activeFaults.push(nemesis)
        this.injected.push(name)
        return {
          description: name,
          heal: async () => void this.activeFaults.splice(this.activeFaults.indexOf(nemesis), 1),
        }
      },
    }
    return nemesis
  }

  /** Runs a scheduler until it has injected `faultCount` faults. */
  async run(nemeses: readonly Nemesis[], faultCount: number): Promise<NemesisScheduler> {
    const context = { random: seeded(3) } as unknown as NemesisContext
    const scheduler: NemesisScheduler = new NemesisScheduler({
      nemeses,
      context,
      history: new HistoryRecorder(),
      successfulCalls: () => this.injected.length * 1_000,
      wait: async () => {
        if (this.injected.length >= faultCount) scheduler.stop()
      },
    })
    await scheduler.run(() => {})
    return scheduler
  }
}

describe('the nemesis scheduler', () => {
  it('uses every nemesis once before it repeats one', async () => {
    const harness = new Harness()
    const names = ['a', 'b', 'c', 'd', 'e']
    await harness.run(
      names.map((name) => harness.nemesis(name, 'processes')),
      20,
    )
    for (let round = 0; round < 4; round++)
      expect(harness.injected.slice(round * 5, round * 5 + 5).sort(), `round ${round}`).toEqual(names)
  })

  it('overlaps only faults of different families, and heals them all', async () => {
    const harness = new Harness()
    const families: NemesisFamily[] = ['processes', 'processes', 'network', 'network', 'clocks']
    const nemeses = families.map((family, index) => harness.nemesis(`n${index}`, family))
    const scheduler = await harness.run(nemeses, 200)
    expect(harness.familyConflicts).toBe(0)
    expect(harness.overlaps).toBeGreaterThan(20)
    expect(harness.activeFaults).toEqual([])
    expect(scheduler.faults.every(({ start_ns, end_ns }) => end_ns > start_ns)).toBe(true)
  })

  it('retries a nemesis in the same round if it could not inject its fault', async () => {
    const harness = new Harness()
    await harness.run(
      [...'abc'].map((name) => harness.nemesis(name, 'processes', { failsOnce: name === 'b' })),
      6,
    )
    expect([harness.injected.slice(0, 3).sort(), harness.injected.slice(3, 6).sort()]).toEqual([
      ['a', 'b', 'c'],
      ['a', 'b', 'c'],
    ])
  })

  it('supervises the nodes before and after each fault', async () => {
    const seen: string[] = []
    const inject = async (): Promise<ActiveFault> => {
      seen.push('inject')
      return { description: '', heal: async () => void seen.push('heal') }
    }
    const scheduler: NemesisScheduler = new NemesisScheduler({
      nemeses: [{ name: 'a', about: '', family: 'processes', whyUnsupported: async () => null, inject }],
      context: { random: seeded(3) } as unknown as NemesisContext,
      history: new HistoryRecorder(),
      successfulCalls: () => 0,
      wait: async () => scheduler.stop(),
    })
    await scheduler.run(() => seen.push('supervise'))
    expect(seen).toEqual(['supervise', 'inject', 'heal', 'supervise'])
  })

  it('excuses an exit only after a fault on that node, and only with a matching error', async () => {
    const [victim, other] = [{}, {}] as [NodeProcess, NodeProcess]
    const scheduler: NemesisScheduler = new NemesisScheduler({
      nemeses: [
        {
          name: 'a',
          about: '',
          family: 'processes',
          whyUnsupported: async () => null,
          inject: async () => ({ description: '', mayExit: { nodes: [victim], pattern: /EIO/ }, heal: async () => {} }),
        },
      ],
      context: { random: seeded(3) } as unknown as NemesisContext,
      history: new HistoryRecorder(),
      successfulCalls: () => 0,
      wait: async () => scheduler.stop(),
    })
    const exit = { description: '', reason: 'fatal: EIO', atMs: performance.now() + 1_000 }
    expect(scheduler.explainsExit(victim, exit)).toBe(false)
    const beforeMs = performance.now()
    await scheduler.run(() => {})
    expect(scheduler.explainsExit(victim, exit)).toBe(true)
    expect(scheduler.explainsExit(other, exit)).toBe(false)
    expect(scheduler.explainsExit(victim, { ...exit, reason: 'fatal: internal error in the store' })).toBe(false)
    expect(scheduler.explainsExit(victim, { ...exit, atMs: beforeMs })).toBe(false)
  })

  it('counts only faults that took effect', async () => {
    const harness = new Harness()
    const nemeses = [harness.nemesis('never', 'network', { canInject: false }), harness.nemesis('always', 'processes')]
    const scheduler = await harness.run(nemeses, 5)
    expect(scheduler.counts()).toEqual({ never: 0, always: scheduler.faults.length })
    expect(scheduler.neverInjected).toEqual(['never'])
    expect(scheduler.faults.length).toBeGreaterThanOrEqual(5)
  })
})
