import { Console } from 'node:console'
import { PassThrough } from 'node:stream'
import { text } from 'node:stream/consumers'
import pino from 'pino'
import { expect, it, vi } from 'vitest'
import { fromLeveledLogger } from '../../../src/common/base/logger.js'

it('a pino logger and its children receive the message, the fields and the error', () => {
  const lines: unknown[] = []
  const root = pino({}, { write: (line) => void lines.push(JSON.parse(line)) })
  for (const logger of [root, root.child({ service: 'shop' })]) {
    fromLeveledLogger(logger).log('warn', 'failed', { range: 2, error: new Error('boom') })
  }
  const line = { level: 40, msg: 'failed', range: 2, err: { message: 'boom' } }
  expect(lines).toMatchObject([line, { ...line, service: 'shop' }])
})

it('console prints the message, followed by the fields if there are any', async () => {
  const output = new PassThrough()
  const logger = fromLeveledLogger(new Console({ stdout: output, colorMode: false }))
  logger.log('info', 'serving', { node: 1 })
  logger.log('error', 'stopped')
  expect(await text(output.end())).toBe('serving { node: 1 }\nstopped\n')
})

it('any other logger is called as a method with the message first, as winston expects', () => {
  const logger = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() }
  fromLeveledLogger(logger).log('info', 'serving', { node: 1 })
  expect(logger.info.mock.calls).toEqual([['serving', { node: 1 }]])
  expect(logger.info.mock.contexts).toEqual([logger])
})
