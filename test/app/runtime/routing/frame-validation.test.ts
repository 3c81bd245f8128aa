import * as fc from 'fast-check'
import { Packr } from 'msgpackr'
import { expect, it } from 'vitest'
import { encode } from '../../../../src/app/model/entity/values/values.js'
import { isEnvelopeForHost } from '../../../../src/app/runtime/routing/frame-validation.js'
import { isSafeMsgpack } from '../../../../src/common/base/msgpack.js'
import { errorOf, scenario, take, upTo } from '../entities/fixtures.js'

const kinds = { withDate: true, withBigInt: false, stringUnit: 'grapheme', key: fc.constantFrom('a', 'ä', '') } as const
const leaves = [new Uint8Array(300), new Uint8Array(70_000), 'x'.repeat(70_000), 2n ** 63n, -0, upTo(70_000)]

it('isSafeMsgpack accepts every storable value, and rejects it when truncated', async () => {
  await fc.assert(
    fc.property(fc.anything(kinds), fc.constantFrom(...leaves), (value, leaf) => {
      const bytes = encode([value, leaf, 'end'])
      expect([isSafeMsgpack(bytes, 'value'), isSafeMsgpack(bytes.subarray(0, -1), 'value')]).toEqual([true, false])
    }),
    { numRuns: 50 },
  )
})

it.each<[string, unknown, object]>([
  ['a reference', Array(2).fill([]), { structuredClone: true }],
  ['a pattern', /a/, { moreTypes: true }],
  ['a set', new Set(), { moreTypes: true }],
  ['a huge integer', 2n ** 99n, { useBigIntExtension: true }],
  ['a bundle of strings', ['one string', 'another'], { bundleStrings: true }],
  ['a record', { a: 1 }, { useRecords: true }],
])('isSafeMsgpack rejects a value with %s', (_, value, options) => {
  expect(isSafeMsgpack(new Packr({ useRecords: false, ...options }).pack(value), 'value')).toBe(false)
})

it.each<[string, object, boolean]>([
  ['an ordinary caller', {}, true],
  ['an input', { input: { value: encode({ dx: 1 }), changedAt: 0.5 } }, true],
  ['the name of an entity', { caller: 'room/a' }, false],
  ['an anonymous caller', { caller: null }, false],
  ['an input of over 1 KiB', { input: { value: encode('x'.repeat(1_024)), changedAt: 0 } }, false],
  ['an input that is not MessagePack', { input: { value: Uint8Array.of(0x91), changedAt: 0 } }, false],
  ['an input without a time', { input: { value: encode(1), changedAt: Number.NaN } }, false],
])('a host checks a lease with %s', (_, fields, isValid) => {
  const renewed = [{ id: 1, caller: 'ann', input: null, ...fields }]
  const request = { op: 'leases', type: 'room', id: 'a', server: 's', sequence: 1, renewed, lapsed: [], released: [] }
  expect(isEnvelopeForHost(['request', 1, request, 1])).toBe(isValid)
})

it.each<[string, unknown[], boolean]>([
  ['a viewer', [['ann', null, 0, null]], true],
  ['the name of an entity as its viewer', [['room/a', null, 0, null]], false],
  ['no position', [[null]], false],
  ['too many watchers', upTo(501).map(() => [null, 'feed', 1, null]), false],
])('a host checks a poll for views with %s', (_, cursors, isValid) => {
  expect(
    isEnvelopeForHost([
      'request',
      1,
      { op: 'watch', type: 'room', id: 'a', view: 'world', args: encode([]), isLive: true, cursors },
      1,
    ]),
  ).toBe(isValid)
})

it('the memory for view arguments is bounded, even after their watchers have left', () =>
  scenario({ limits: { watchedViewBytesMax: 10_000 } }, async ({ app, cluster }) => {
    const watch = (id: number) => {
      const list = app.entity('list', String(id)).withOptions({ timeout: 500 })
      return take(1, list.watch(['items', 'x'.repeat(6_000)]))
    }
    for (const id of upTo(2)) await watch(id)
    expect(await errorOf(watch(3))).toMatch(/^OVERLOADED/)
    await cluster.clock.sleep(30_000)
    expect(await watch(3)).toHaveLength(1)
  }))
