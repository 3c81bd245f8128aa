import { existsSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { afterEach, describe, expect, test } from 'vitest'
import type { NodeId } from '../../src/common/base/ids.js'
import { NodeLogger } from '../../src/common/process/node-logger.js'
import { protoClient } from './proto-client.js'
import { RecordingLogger, rejectionOf, ServerFixture } from './support.js'

const fixture = new ServerFixture()
afterEach(() => fixture.clear())

const UNCLEAN_WARNING = /warn: the previous process did not shut down cleanly/

describe('the log of a node', () => {
  function logger(node: NodeId | null = null) {
    const lines = new RecordingLogger()
    const clock = { nowMs: 0, monotonicMs: () => clock.nowMs }
    return { lines, clock, log: new NodeLogger(lines, () => node, clock) }
  }

  test("has the node's id in every line, once it is known", () => {
    const before = logger()
    before.log.log('info', 'ready', { data: 'd' })
    expect(before.lines.records).toEqual([{ level: 'info', message: 'ready', fields: { data: 'd' } }])
    const after = logger(3 as NodeId)
    after.log.log('info', 'leadership', { range: 2 })
    expect(after.lines.records).toEqual([{ level: 'info', message: 'leadership', fields: { node: 3, range: 2 } }])
  })

  test('writes a repeated problem several times, then only counts it', () => {
    const { lines, clock, log } = logger()
    for (let port = 0; port < 1_000; port++) log.log('warn', `client 127.0.0.1:${port} is disconnected`)
    log.log('info', 'something else')
    expect(lines.all).toHaveLength(11)
    clock.nowMs = 10_000
    log.log('info', 'stopping')
    expect(lines.all.slice(11)).toEqual(['warn: 990 more like: client 127.0.0.1:0 is disconnected', 'info: stopping'])
    log.log('warn', 'client 127.0.0.1:77 is disconnected')
    expect(lines.all.at(-1)).toBe('warn: client 127.0.0.1:77 is disconnected')
  })

  test('reports the omitted messages before the node ends', () => {
    const { lines, log } = logger()
    for (let i = 0; i < 12; i++) log.log('error', `failed ${i}`)
    log.flush()
    log.flush()
    expect(lines.all.slice(10)).toEqual(['error: 2 more like: failed 0'])
  })

  test('remembers a limited number of different messages', () => {
    const { lines, log } = logger()
    const name = (i: number) => [...String(i)].map((digit) => 'ghijklmnop'[Number(digit)]).join('')
    for (let i = 0; i < 2_000; i++) log.log('warn', name(i))
    log.log('warn', name(0))
    expect(lines.all).toHaveLength(2_001)
  })

  test('never contains a key or value, whatever requests the node gets', async () => {
    const [node] = await fixture.cluster(1)
    const db = await fixture.connect([node!])
    const secret = 'sesame-open'
    await db.put(secret, secret)
    await db.get(secret)
    await db.cluster.split(secret)
    await rejectionOf(db.put(secret, secret, { ifAbsent: true }))
    const call = protoClient(node!.client, fixture)
    await call('KeyValue', 'Put', { key: Buffer.from(secret), value: Buffer.alloc(1_100_000, secret) })
    await call('KeyValue', 'Batch', {
      operations: [{ put: { key: Buffer.from(secret), value: Buffer.from(secret) } }, {}],
    })
    await node!.stop()
    const text = JSON.stringify(node!.lines.records)
    expect(text).toContain('split')
    for (const form of [secret, Buffer.from(secret).toString('hex'), Buffer.from(secret).toString('base64')]) {
      expect(text).not.toContain(form)
    }
  })
})

describe('the warning about an unclean shutdown', () => {
  test('is not logged after a clean stop', async () => {
    const [node] = await fixture.cluster(1)
    await node!.stop()
    expect(existsSync(join(node!.directory, 'CLEAN'))).toBe(true)
    await node!.start()
    expect(existsSync(join(node!.directory, 'CLEAN'))).toBe(false)
    await node!.stop()
    expect(node!.lines.count(UNCLEAN_WARNING)).toBe(0)
  })

  test('is logged if the marker is missing, and again if that start fails early', async () => {
    const [node] = await fixture.cluster(1)
    await node!.stop()
    await rm(join(node!.directory, 'CLEAN'))
    const taken = await fixture.node()
    await taken.start()
    await rejectionOf(node!.start({ listen: taken.client }))
    expect(node!.lines.count(UNCLEAN_WARNING)).toBe(1)
    await node!.start()
    expect(node!.lines.count(UNCLEAN_WARNING)).toBe(2)
    await node!.stop()
    await node!.start()
    expect(node!.lines.count(UNCLEAN_WARNING)).toBe(2)
  })

  test('is not logged after a start that failed before opening any data', async () => {
    const [node] = await fixture.cluster(1)
    await node!.stop()
    const taken = await fixture.node()
    await taken.start()
    await rejectionOf(node!.start({ listen: taken.client }))
    await node!.start()
    expect(node!.lines.count(UNCLEAN_WARNING)).toBe(0)
  })
})
