import { describe, expect, it } from 'vitest'
import { checkHttpOptions } from '../../../src/app/http/service.js'
import { expose, fn } from '../../../src/app/index.js'

const pay = fn('pay', () => null)
const authenticate = () => null

describe.each(['list', 'override', 'complete', 'restart'] as const)('the operation %s', (operation) => {
  const operations = [operation]

  it('cannot be exposed to every visitor by omission', () => {
    const options = { authenticate, expose: [expose(pay, { operations })] }
    expect(() => checkHttpOptions(options)).toThrow(`who may use the operation ${operation}`)
  })

  it('can be exposed with an authorize hook', () => {
    const options = { authenticate, expose: [expose(pay, { operations, authorize: ({ caller }) => caller === 'ann' })] }
    expect(() => checkHttpOptions(options)).not.toThrow()
  })
})
