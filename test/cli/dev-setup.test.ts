import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { DevDirectory } from '../../cli/dev/directory.js'
import { checkPortsFree, choosePorts } from '../../cli/dev/ports.js'

let layout = new DevDirectory('')
beforeEach(() => {
  layout = new DevDirectory(mkdtempSync(join(tmpdir(), 'holdfast-dev-')))
})
afterEach(() => rmSync(layout.folder, { recursive: true }))

describe('the lock of a dev folder', () => {
  it('rejects a second dev cluster, and names the process that holds the lock', async () => {
    const unlock = await layout.lock()
    await expect(layout.lock()).rejects.toMatchObject({
      code: 'FAILED_PRECONDITION',
      message: expect.stringContaining(`in use by process ${process.pid}`),
    })
    await unlock()
  })
})

describe('the saved settings of dev', () => {
  const state = { initialised: true, ranges: 1, nodes: [{ number: 1, port: 7400, peerPort: 7500, httpPort: 7600 }] }

  it('are read as they were written', () => {
    layout.write(state)
    expect(layout.read()).toEqual({ format: 1, ...state })
  })

  it('a corrupt file is rejected by name', () => {
    writeFileSync(layout.stateFile, '{"format":1,"nodes":')
    expect(() => layout.read()).toThrow(/dev\.json is corrupt/)
    writeFileSync(layout.stateFile, '{"format":1,"nodes":[]}')
    expect(() => layout.read()).toThrow(/dev\.json is corrupt/)
  })

  it('a newer format is rejected', () => {
    writeFileSync(layout.stateFile, JSON.stringify({ ...state, format: 2 }))
    expect(() => layout.read()).toThrow(/has format 2, this version supports 1/)
  })

  it('only the default folder is hidden from Git', () => {
    layout.prepare(state.nodes)
    new DevDirectory(join(layout.folder, '.holdfast')).prepare(state.nodes)
    expect(readFileSync(join(layout.folder, '.holdfast', '.gitignore'), 'utf8')).toBe('*\n')
    expect(() => readFileSync(join(layout.folder, '.gitignore'))).toThrow('ENOENT')
  })

  it('a reset deletes only the files of dev', () => {
    layout.write(state)
    layout.prepare(state.nodes)
    mkdirSync(join(layout.folder, 'node-1', 'data'))
    writeFileSync(join(layout.folder, 'notes.txt'), 'mine')
    expect(layout.reset().sort()).toEqual([join(layout.folder, 'dev.json'), join(layout.folder, 'node-1')])
    expect(readFileSync(join(layout.folder, 'notes.txt'), 'utf8')).toBe('mine')
    expect(layout.read()).toBeNull()
  })
})

describe('ports of a dev cluster', () => {
  it('follow the first one: peers 100 above, HTTP 200 above', async () => {
    expect(await choosePorts({ nodes: 2, port: 7400 })).toEqual([
      { number: 1, port: 7400, peerPort: 7500, httpPort: 7600 },
      { number: 2, port: 7401, peerPort: 7501, httpPort: 7601 },
    ])
  })

  it('are all different if free ones are requested', async () => {
    const nodes = await choosePorts({ nodes: 5, port: 0 })
    expect(new Set(nodes.flatMap(({ port, peerPort, httpPort }) => [port, peerPort, httpPort])).size).toBe(15)
  })

  it('a port in use is reported with its node', async () => {
    const server = createServer().listen({ host: '127.0.0.1', port: 0 })
    await once(server, 'listening')
    const { port } = server.address() as { port: number }
    const nodes = [{ number: 3, port, peerPort: port, httpPort: port }]
    await expect(checkPortsFree(nodes, 'give --port')).rejects.toThrow(
      `port ${port} of node 3 is in use by another process: give --port`,
    )
    server.close()
    await once(server, 'close')
    await checkPortsFree(nodes, 'unused')
  })
})
