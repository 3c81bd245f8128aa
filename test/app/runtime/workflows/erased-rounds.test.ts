import { afterEach, describe, expect, it, vi } from 'vitest'
import { type Run, workflow } from '../../../../src/app/index.js'
import { keys, type RowKey } from '../../../../src/app/model/entity/rows.js'
import { HoldfastClient } from '../../../../src/client/holdfast.js'
import { expensive } from '../../../support/cases.js'
import { descriptionWhen, hasStep, keysUnder, PRODUCTION, type Scenario, withHost } from './fixtures.js'

const JOURNALS = keys.index({ app: 'test', type: 'loop', number: 0 }, 'journal')

const loop = workflow('loop', { shards: 1 }, async (ctx, round: number) => {
  await ctx.step('work', () => round)
  await ctx.waitForSignal('next')
  return ctx.continueAsNew(round + 1)
})

type Loop = Run<unknown, never>

afterEach(() => vi.restoreAllMocks())

/** Runs `action` between the next reader's read of the run's state and its read of the journal. */
function beforeJournalScan(action: () => Promise<void>): void {
  const { scan } = HoldfastClient.prototype
  const spy = vi.spyOn(HoldfastClient.prototype, 'scan')
  spy.mockImplementation(async function* (this: HoldfastClient, options) {
    if ((options?.start as RowKey | undefined)?.flat().includes('journal')) {
      spy.mockRestore()
      await action()
    }
    yield* scan.call(this, options)
  })
}

/** Starts a run whose first round is erased while it is being read. */
async function startOvertakingRun({ app, cluster }: Scenario): Promise<Loop> {
  const run = await app.start(loop, 0)
  const reachRound = (round: number) =>
    descriptionWhen(cluster, run, (description) => (description.round ?? 0) === round && hasStep('next')(description))
  await reachRound(0)
  const [firstRow] = await keysUnder(cluster, JOURNALS)
  beforeJournalScan(async () => {
    for (const round of [1, 2]) {
      await run.signal('next')
      await reachRound(round)
    }
    while ((await cluster.db.get(firstRow!)) !== undefined) await cluster.clock.sleep(10)
  })
  return run
}

async function resultInJournal(run: Loop): Promise<unknown> {
  const { turns } = await run.journal()
  return turns.find(({ outcome }) => outcome?.step === 'work')?.outcome?.value
}

async function resultInGraph(run: Loop): Promise<unknown> {
  const { steps } = await run.describe()
  return steps.find(({ name }) => name === 'work')?.value
}

async function roundAfterRestart(run: Loop): Promise<unknown> {
  await run.restart('work', { force: true })
  return (await run.journal()).round
}

describe('if a round is erased while it is being read, the current round is used by', () => {
  expensive(it).each([
    ['journal', resultInJournal],
    ['graph', resultInGraph],
    ['restart', roundAfterRestart],
  ])('%s', (_, readRound) =>
    withHost(
      [loop],
      async (scenario) => expect(await readRound(await startOvertakingRun(scenario))).toBe(2),
      PRODUCTION,
    ),
  )
})
