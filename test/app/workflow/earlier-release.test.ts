// Callers, hosts and deployed releases of 0.2.0 know reruns as replays.

import { expect, it } from 'vitest'
import { definitionOf } from '../../../src/app/entity/definition.js'
import { type Run, task, type WorkflowBuilder, workflow } from '../../../src/app/index.js'
import { scenario } from '../host/fixtures.js'

type EarlierBuilder = WorkflowBuilder & { replay: WorkflowBuilder['rerunInput'] }
type EarlierRun<T> = Run<T> & { replay: Run['rerun'] }

const echo = task('echo', (_, text: string | undefined) => text ?? 'first')

it('receives reruns under the command name that 0.2.0 sends and receives', () => {
  const { commands } = definitionOf(workflow('flow', () => {}))
  expect([...commands.keys()].filter((name) => /^re(play|run)$/.test(name))).toEqual(['replay'])
})

it('runs a release that calls w.replay and run.replay', () => {
  const flow = workflow('flow', { shards: 1 }, (w) => w.run(echo, (w as EarlierBuilder).replay<string>('again')))
  return scenario({ modules: [echo, flow] }, async ({ app }) => {
    const run = (await app.start('flow')) as EarlierRun<unknown>
    expect(await run.result()).toBe('first')
    await run.replay('again', 'second')
    expect(await run.result()).toBe('second')
  })
})
