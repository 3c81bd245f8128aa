import { describe, it } from 'vitest'
import { expectBatchFailsNoVisitor, expectSurgeIsSurvived, HANDLERS, overHttp, PATHS, WORK_MS } from './awaited-runs.js'
import { idsUpTo, LoadWorld } from './fixtures.js'

describe('a surge of awaited runs gets answers or prompt refusals, and service recovers', () => {
  it.each(['a socket', 'HTTP of another process', "the app's own route in another process"] as const)(
    'over %s',
    (path) =>
      new LoadWorld(WORK_MS).run((world) => {
        const invoke = PATHS[path](world)
        return expectSurgeIsSurvived(world, (user) => invoke(user, 'steps'))
      }),
  )

  it.each([
    ['calls entities', 'calling'],
    ['has a child', 'parent'],
    ['maps over a list', 'mapping'],
  ] as const)('if each run %s', (_, name) =>
    new LoadWorld(WORK_MS).run((world) => {
      const invoke = overHttp(world)
      const inputOf = (user: string) => ({ calling: user, parent: undefined, mapping: idsUpTo(HANDLERS) })[name]
      return expectSurgeIsSurvived(world, (user) => invoke(user, name, inputOf(user)))
    }),
  )
})

describe('a batch that a client awaits fails no visitor', () => {
  it.each(['steps of one run', 'calls from the runs of a route', 'runs of a page'] as const)(
    'if it consists of the %s',
    (batch) => expectBatchFailsNoVisitor(batch),
  )
})
