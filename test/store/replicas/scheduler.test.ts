import { expect, it } from 'vitest'
import { JobScheduler, type PeriodicJob } from '../../../src/store/replicas/base/time/scheduler.js'

const TICKS = [1, 2, 3, 4, 5, 6]

it.each<{ title: string; job: Omit<PeriodicJob, 'run'>; due: number[]; runs: number[] }>([
  { title: 'by default runs at every tick', job: {}, due: TICKS, runs: TICKS },
  { title: 'with an interval runs at its multiples', job: { everyTicks: 3 }, due: [3, 6], runs: [3, 6] },
  {
    title: 'without work neither runs nor wakes the node',
    job: { everyTicks: 2, hasWork: (tick) => tick > 2 },
    due: [4, 6],
    runs: [4, 6],
  },
  {
    title: 'that is opportunistic runs without work, but does not wake the node for it',
    job: { everyTicks: 2, hasWork: (tick) => tick > 2, isOpportunistic: true },
    due: [4, 6],
    runs: [2, 4, 6],
  },
])('a job $title', ({ job, due, runs }) => {
  const scheduler = new JobScheduler()
  const ranAt: number[] = []
  scheduler.register({ ...job, run: (tick) => ranAt.push(tick) })
  for (const tick of TICKS) scheduler.run(tick)
  expect(ranAt).toEqual(runs)
  expect(TICKS.filter((tick) => scheduler.isDue(tick))).toEqual(due)
})

it('a job does the work that an earlier job gave it in the same tick', () => {
  const scheduler = new JobScheduler()
  const ran: string[] = []
  scheduler.register({ run: () => ran.push('first') })
  scheduler.register({ hasWork: () => ran.length > 0, run: () => ran.push('second') })
  scheduler.run(1)
  expect(ran).toEqual(['first', 'second'])
})
