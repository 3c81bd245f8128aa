import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { times } from '../../../support/property.js'
import { type CallKind, ModelOwner } from './deduplicator-model.js'

type Action = (owner: ModelOwner) => void | Promise<void>

/** Gives an action the text that a counterexample shows. */
function named(name: string, action: Action): Action {
  return Object.assign(action, { [fc.toStringMethod]: () => name })
}

function actionsFor(kinds: readonly CallKind[]): fc.Arbitrary<Action[]> {
  const plain = (name: 'advanceClock' | 'commit' | 'performRead' | 'deliverRead' | 'sweep' | 'failOver' | 'trim') =>
    fc.constant(named(name, (owner) => owner[name]()))
  const issue = fc.constantFrom(...kinds).map((kind) => named(`issue ${kind}`, (owner) => owner.issue(kind)))
  const deliver = (isRefused: boolean) =>
    fc.nat(4).map((age) => named(`deliver ${age} ${isRefused}`, (owner) => owner.deliver(age, { isRefused })))
  const eraseHistory = fc
    .constantFrom(1, 100)
    .map((callsMax) => named(`eraseHistory ${callsMax}`, (owner) => owner.eraseHistory(callsMax)))
  const erase = fc
    .constantFrom('tombstone', 'erasedAt')
    .map((trace) => named(`erase ${trace}`, (owner) => owner.erase(trace)))
  const action = fc.oneof(
    { weight: 8, arbitrary: deliver(false) },
    { weight: 4, arbitrary: issue },
    { weight: 4, arbitrary: plain('commit') },
    { weight: 4, arbitrary: plain('performRead') },
    { weight: 4, arbitrary: plain('deliverRead') },
    { weight: 3, arbitrary: plain('advanceClock') },
    { weight: 3, arbitrary: plain('sweep') },
    deliver(true),
    plain('failOver'),
    plain('trim'),
    eraseHistory,
    erase,
  )
  return fc.array(action, { minLength: 20, maxLength: 120, size: 'max' })
}

/** Lets commits and reads proceed. No request needs more than a read of its tombstone and a few searches. */
async function drain(owner: ModelOwner): Promise<void> {
  const roundsMax = 4 * owner.unanswered.size
  for (let round = 0; round < roundsMax && owner.unanswered.size > 0; round++) {
    owner.commit()
    await owner.performRead()
    owner.deliverRead()
  }
}

describe('under failovers, trimming, erasure and overlapping attempts', () => {
  it.each<{ what: string; kinds: CallKind[]; verdicts: string[] }>([
    { what: 'a plain call', kinds: ['plain'], verdicts: ['needsRead', 'new', 'repeated', 'tooOld'] },
    { what: 'a call whose key has a time', kinds: ['timedKey'], verdicts: ['needsRead', 'new', 'repeated', 'tooOld'] },
    { what: 'a call with an idempotency record', kinds: ['record'], verdicts: ['needsRead', 'new', 'repeated'] },
    { what: 'a call with a receipt', kinds: ['receipt'], verdicts: ['needsRead', 'new', 'repeated', 'tooOld'] },
    {
      what: 'each call of a mix',
      kinds: ['plain', 'timedKey', 'record', 'receipt'],
      verdicts: ['needsRead', 'new', 'repeated', 'tooOld'],
    },
  ])('$what runs at most once, and is too old only if its history is gone', async ({ kinds, verdicts }) => {
    const seen = new Set<string>()
    const property = fc.property(actionsFor(kinds), async (actions) => {
      const owner = new ModelOwner()
      for (const action of actions) await action(owner)
      await drain(owner)
      expect(owner.unanswered.size).toBe(0)
      for (const verdict of owner.verdicts) seen.add(verdict)
    })
    await fc.assert(property, times(100, 80, 5_000))
    expect([...seen].sort()).toEqual(verdicts)
  })
})
