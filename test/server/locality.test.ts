import { readFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { expect, it } from 'vitest'
import { siteOf } from '../../src/server/node/locality.js'

it.runIf(process.platform === 'linux').each([
  [[], true],
  [['zone=a'], true],
  [['zone=a', 'host=db-0'], false],
])('a node with the locality %j reports its boot id: %s', async (locality, isReported) => {
  const bootId = readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim()
  expect(await siteOf({ dataDir: tmpdir(), locality }, '10.0.0.1')).toMatchObject({
    bootId: isReported ? bootId : null,
  })
})
