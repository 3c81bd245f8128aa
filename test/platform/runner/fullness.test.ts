import { expect, it } from 'vitest'
import { Account } from '../../../src/app/http/admission/account.js'
import { MiB, UNLIMITED } from '../../../src/app/http/admission/client-limits.js'
import { FULLNESS_TARGET } from '../../../src/platform/runner/demand.js'
import { fullnessOf } from '../../../src/platform/runner/node/child/fullness.js'

it.each([
  { what: 'few pages', held: { connections: 500 }, freeMb: 300, asks: false },
  { what: 'few pages in an app that is large by itself', held: { connections: 10 }, freeMb: 20, asks: false },
  { what: 'no pages and no memory', freeMb: 0, asks: false },
  { what: 'pages that have used up its memory', held: { connections: 1_000 }, freeMb: 30, asks: true },
  { what: 'few pages with many watches', held: { connections: 100, watches: 20_000 }, freeMb: 150, asks: true },
  { what: 'the views of the pages of other hosts', load: { watchers: 10_000 }, freeMb: 150, asks: true },
  { what: 'most of its sockets in use', held: { connections: 6_000 }, freeMb: 8_000, asks: true },
  { what: 'most of its budget for lists in use', load: { fullness: 0.6 }, freeMb: 300, asks: true },
  { what: 'most of its budget for connections in use', held: { bytes: 80 * MiB }, freeMb: 300, asks: true },
])('a host with $what asks for another: $asks', ({ held, load = {}, freeMb, asks }) => {
  const gateway = new Account('server', { ...UNLIMITED, connections: 11_000, memoryMb: 128 })
  Object.assign(gateway.held, held)
  expect(fullnessOf({ fullness: 0, ...load }, gateway, freeMb) > FULLNESS_TARGET).toBe(asks)
})
