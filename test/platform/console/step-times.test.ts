import { expect, it } from 'vitest'
import type { StepDescription } from '../../../src/app/index.js'
import { latestFirst, stepTimesOf } from '../../../src/platform/console/step-times.js'

const NOW_MS = 1_000

function stepOf(fields: Partial<StepDescription>): StepDescription {
  return {
    name: 'a',
    type: 'step',
    status: 'completed',
    updatedAt: 130,
    inputs: [],
    execution: 0,
    failures: 0,
    ...fields,
  }
}

it.each<[string, Partial<StepDescription>, object | undefined]>([
  ['a step that has ended', { startedAt: 100 }, { startedAt: 100, durationMs: 30 }],
  ['an open step', { startedAt: 100, status: 'retrying' }, { startedAt: 100, durationMs: 900 }],
  [
    'a step that is ahead of our clock',
    { startedAt: 1_005, updatedAt: 1_005, status: 'running' },
    { startedAt: 1_005, durationMs: 0 },
  ],
  ['a signal that came before its wait', { type: 'handler', status: 'triggered' }, { startedAt: 130, durationMs: 0 }],
  ['a step that has not begun', { status: 'pending' }, undefined],
  ['a skipped step', { status: 'skipped' }, undefined],
])('gives the start and the duration of %s', (_, fields, times) => {
  expect(stepTimesOf(stepOf(fields), NOW_MS)).toEqual(times)
})

it('sorts the steps that have not begun after the newest and the oldest', () => {
  const steps = [
    stepOf({ name: 'old', startedAt: 1 }),
    stepOf({ name: 'new', startedAt: 2 }),
    stepOf({ name: 'unstarted' }),
  ]
  expect(latestFirst(steps).map(({ name }) => name)).toEqual(['new', 'old', 'unstarted'])
})
