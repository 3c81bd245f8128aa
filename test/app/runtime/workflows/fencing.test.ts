import { describe, expect, it } from 'vitest'
import { workflow } from '../../../../src/app/index.js'
import { workflowOf } from '../../../../src/app/model/workflow/definitions/definition.js'
import type { FunctionReport } from '../../../../src/app/model/workflow/jobs/function-protocol.js'
import { classifyReport } from '../../../../src/app/model/workflow/jobs/function-reports.js'
import { isCurrentJob } from '../../../../src/app/model/workflow/jobs/jobs.js'
import { reducers } from '../../../../src/app/model/workflow/reducers/reducers.js'
import type { RunEntityState } from '../../../../src/app/model/workflow/state/run.js'

const jobId = { startedAt: 5, node: 0, jobNumber: 1, execution: 0 }
const sender = { host: 'a', serial: 1, sequence: 1 }
const first: FunctionReport = {
  jobId,
  ...sender,
  claimId: 'owner.1',
  entries: 0,
  results: [],
  turns: [],
  state: 'busy',
}

function startedRun(): RunEntityState {
  const state: RunEntityState = {}
  const graph = workflowOf(workflow('idle', async () => {})).graphOf(undefined)
  reducers.started(state, { at: 5, graph, cause: 'test', fairnessKey: '', value: undefined, bytes: 0 })
  return state
}

it('waits only for the latest job of a step', () => {
  const { run } = startedRun()
  expect([0, 1].map((jobNumber) => isCurrentJob(run, { ...jobId, jobNumber }))).toEqual([false, true])
})

describe("a report of a function's job", () => {
  it.each<[string, string, Partial<FunctionReport>]>([
    ['new', 'is the first of the job that was dispatched', {}],
    ['fenced', 'was dispatched by another claim, from a state that may not have been committed', { claimId: 'lost.1' }],
    ['fenced', 'belongs to another dispatch', { jobId: { ...jobId, jobNumber: 2 } }],
    ['fenced', 'belongs to a deleted run with the same id', { jobId: { ...jobId, startedAt: 4 } }],
    ['fenced', 'continues another journal', { entries: 1 }],
    ['fenced', 'is not the first of its job', { sequence: 2 }],
  ])('is %s, while no job has reported, if it %s', (expected, _, changes) => {
    expect(classifyReport(startedRun().run, { ...first, ...changes }, 'owner.1')).toBe(expected)
  })

  it.each<[string, string, Partial<FunctionReport>]>([
    ['new', 'is the next of that job', { sequence: 2 }],
    ['repeated', 'is the same', {}],
    ['fenced', 'comes from another host', { host: 'b', sequence: 2 }],
    ['fenced', 'comes from another copy on the same host', { serial: 2, sequence: 2 }],
  ])('is %s for any owner, once a job has reported, if it %s', (expected, _, changes) => {
    const state = startedRun()
    reducers.jobReported(state, sender)
    expect(classifyReport(state.run, { ...first, ...changes }, 'next owner.1')).toBe(expected)
  })

  it('is fenced once its job has been given up', () => {
    const state = startedRun()
    reducers.jobReported(state, sender)
    reducers.reassigned(state, { at: 6, node: 0, error: 'lost', wasLost: true })
    expect(classifyReport(state.run, { ...first, sequence: 2 }, 'owner.1')).toBe('fenced')
  })
})
