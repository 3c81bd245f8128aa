import { expect, it } from 'vitest'
import { NonRetryableError, RejectedError, RunOutcomeError, SkipBranch } from '../../src/app/index.js'
import { HoldfastError } from '../../src/client/index.js'

const CLASSES = [
  { type: RejectedError, path: 'app/model/entity/calls/outcome' },
  { type: NonRetryableError, path: 'app/model/workflow/api/task' },
  { type: RunOutcomeError, path: 'app/model/workflow/errors/run-outcome-error' },
  { type: SkipBranch, path: 'app/model/workflow/api/task' },
  { type: HoldfastError, path: 'common/base/errors' },
]

it.each(CLASSES)('instanceof recognizes a $type.name from another copy of the package', async ({ type, path }) => {
  const { [type.name]: Copy } = await import(new URL(`../../src/${path}.js?copy`, import.meta.url).href)
  const error = new Copy('INTERNAL')
  expect(Copy).not.toBe(type)
  expect(CLASSES.filter((each) => error instanceof each.type)).toEqual([{ type, path }])
})

it('instanceof still tells a subclass from its parent', () => {
  class Declined extends RejectedError {}
  expect([new Declined('A'), new RejectedError('A'), null].map((each) => each instanceof Declined)).toEqual([
    true,
    false,
    false,
  ])
})
