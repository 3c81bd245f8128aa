/** A body that stops when its signal is aborted, and returns what it has so far instead of throwing. */
import { describe, expect, it } from 'vitest'
import { type Run, type StepOutcome, type TaskContext, task, workflow } from '../../../../src/app/index.js'
import { setAppFormat } from '../entities/fixtures.js'
import { PRODUCTION, type Scenario, withHost } from './fixtures.js'

type Kind = 'a task' | 'an inline step'

/** The first call returns 'partial' once it is aborted. `seen` gets whatever the workflow or its compensation is given. */
function withImport(
  { kind, isUndone = false, format = 10 }: { kind: Kind; isUndone?: boolean; format?: number },
  body: (scenario: Scenario, run: Run<unknown, never>, seen: unknown[]) => Promise<void>,
) {
  const seen: unknown[] = []
  let calls = 0
  async function importRows({ signal }: TaskContext): Promise<string> {
    calls++
    if (calls > 1) return 'complete'
    await new Promise((resolve) => signal.addEventListener('abort', resolve))
    return 'partial'
  }
  const options = { timeout: '1m' } as const
  const importer = task('import', options, importRows)
  const undo = task('undo', (_, outcome: StepOutcome<string>) => void seen.push(outcome.status))
  const flow = workflow('flow', { shards: 1 }, async (ctx) => {
    await ctx.step('open', () => {})
    const step = kind === 'a task' ? ctx.run(importer) : ctx.step('import', options, importRows)
    if (isUndone) void step.compensate((builder) => builder.run(undo))
    const rows = await step
    await ctx.step('report', () => void seen.push(rows))
  })
  const start = async (scenario: Scenario) => {
    await setAppFormat(scenario.cluster, format)
    const run = await scenario.app.start(flow)
    await setAppFormat(scenario.cluster, 10)
    await scenario.cluster.clock.sleep('2s')
    await body(scenario, run, seen)
  }
  return withHost([flow, importer, undo], start, { ...PRODUCTION, shutdownGracePeriod: '1s' })
}

describe.each<Kind>(['a task', 'an inline step'])('the partial result of %s', (kind) => {
  it('does not count after a timeout, so the step is retried', () =>
    withImport({ kind }, async (_, run, seen) => {
      await run.result()
      expect(seen).toEqual(['complete'])
      expect(await run.history()).toContainEqual(expect.objectContaining({ type: 'discarded', value: 'partial' }))
    }))

  it('counts after a timeout in a run that 0.8.0 began, which warns of that', () =>
    withImport({ kind, format: 9 }, async (_, run, seen) => {
      await run.result()
      expect(seen).toEqual(['partial'])
      const warning = expect.stringMatching(/returned after its timeout.*must throw/)
      expect((await run.describe()).warnings).toEqual([warning])
      expect(await run.history()).toContainEqual(expect.objectContaining({ type: 'completed', error: warning }))
    }))

  it.each<[string, (scenario: Scenario, run: Run<unknown, never>) => Promise<unknown>]>([
    ['a shutdown of its host', ({ hosts }) => hosts[0]!.close().then(() => hosts[0]!.restart())],
    ['a restart of the run', (_, run) => run.restart(undefined, { force: true })],
    ['a restart from its step', (_, run) => run.restart('import', { force: true })],
  ])('does not count after %s', (_, interrupt) =>
    withImport({ kind }, async (scenario, run, seen) => {
      await interrupt(scenario, run)
      await run.result()
      expect(seen).toEqual(['complete'])
    }),
  )

  it('reaches neither the function nor a compensation after a cancellation', () =>
    withImport({ kind, isUndone: true }, async ({ cluster }, run, seen) => {
      await run.cancel()
      await cluster.clock.sleep('5s')
      expect(seen).toEqual(['unknown'])
    }))
})
