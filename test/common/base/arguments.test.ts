import { expect, it } from 'vitest'
import { expectArgument } from '../../../src/common/base/arguments.js'

it.each(['a duration or a Date', 'a number or a Date'] as const)(
  'names the argument if a Temporal value is not %s',
  (kind) => {
    const check = () => expectArgument('timeout', Temporal.PlainDate.from('2027-01-31'), kind)
    expect(check).toThrow(`timeout is "2027-01-31"; expected ${kind}`)
  },
)
