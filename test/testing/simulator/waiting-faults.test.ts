import { describe, expect, it } from 'vitest'
import type { AwaitedPhase } from '../../../src/testing/simulator/faults/phases.js'
import { WaitingFaults } from '../../../src/testing/simulator/faults/waiting-faults.js'
import type { Fault } from '../../../src/testing/simulator/plans/fault-plan.js'
import { Scheduler } from '../../../src/testing/simulator/world/scheduler.js'

function setUp(tryInject: (fault: Fault, phases: Set<AwaitedPhase>) => boolean) {
  const scheduler = new Scheduler()
  const phases = new Set<AwaitedPhase>()
  const injected: string[] = []
  const waiting = new WaitingFaults({
    scheduler,
    isIn: (phase) => phases.has(phase),
    tryInject: (fault) => {
      const tookEffect = tryInject(fault, phases)
      if (tookEffect) injected.push(`${fault.forMs} at ${scheduler.nowMs}`)
      return tookEffect
    },
  })
  const enter = (phase: AwaitedPhase, { atMs, forMs }: { atMs: number; forMs: number }) => {
    scheduler.schedule(atMs, () => phases.add(phase))
    scheduler.schedule(atMs + forMs, () => phases.delete(phase))
  }
  return { scheduler, waiting, injected, enter }
}

/** `forMs` distinguishes the faults. */
function fault(forMs: number, during?: AwaitedPhase): Fault {
  return { kind: 'transfer', target: 'leader', atMs: 0, forMs, ...(during === undefined ? {} : { during }) }
}

describe('a fault that waits for a phase', () => {
  it('starts once, when its phase begins, even if that begins again', async () => {
    const { scheduler, waiting, injected, enter } = setUp(() => true)
    waiting.add(fault(1, 'split'), 100)
    enter('split', { atMs: 11, forMs: 5 })
    enter('split', { atMs: 51, forMs: 5 })
    await scheduler.runUntil(200)
    expect(injected).toEqual(['1 at 12'])
  })

  it('is retried in the same phase, and in the next one, until it takes effect', async () => {
    let tries = 0
    const { scheduler, waiting, injected, enter } = setUp(() => ++tries > 3)
    waiting.add(fault(1, 'split'), 100)
    enter('split', { atMs: 11, forMs: 5 })
    enter('split', { atMs: 51, forMs: 5 })
    await scheduler.runUntil(200)
    expect(injected).toEqual(['1 at 54'])
  })

  it('is dropped after its deadline', async () => {
    const { scheduler, waiting, injected, enter } = setUp(() => true)
    waiting.add(fault(1, 'split'), 10)
    enter('split', { atMs: 11, forMs: 5 })
    await scheduler.runUntil(200)
    expect(injected).toEqual([])
  })

  it('checks the phase again if an earlier fault has ended it', async () => {
    const { scheduler, waiting, injected, enter } = setUp((_, phases) => phases.delete('split'))
    waiting.add(fault(1, 'split'), 100)
    waiting.add(fault(2, 'split'), 100)
    enter('split', { atMs: 11, forMs: 5 })
    await scheduler.runUntil(200)
    expect(injected).toEqual(['1 at 12'])
  })

  it('without a phase is retried until it takes effect', async () => {
    let isRecovered = false
    const { scheduler, waiting, injected } = setUp(() => isRecovered)
    waiting.add(fault(1), 100)
    scheduler.schedule(31, () => {
      isRecovered = true
    })
    await scheduler.runUntil(200)
    expect(injected).toEqual(['1 at 32'])
  })
})
