import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { OTHER_VARIABLES, readStartSettings, unknownVariables } from '../../cli/node/start-config.js'

let folder = ''
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'holdfast-config-'))
})
afterEach(() => rmSync(folder, { recursive: true }))

function configFile(text: string): string {
  const file = join(folder, 'holdfast.yaml')
  writeFileSync(file, text)
  return file
}

describe('settings of start', () => {
  it('are taken from the file, then the environment, then flags: the last one wins', async () => {
    const file = configFile('data-dir: from-file\nlisten: 127.0.0.1:1\npeer-listen: 127.0.0.1:2\n')
    const env = { HOLDFAST_LISTEN: '127.0.0.1:3', HOLDFAST_PEER_LISTEN: '127.0.0.1:4', PATH: '/bin' }
    expect(await readStartSettings({ file, env, flags: { 'peer-listen': '127.0.0.1:5' } })).toEqual({
      'data-dir': 'from-file',
      listen: '127.0.0.1:3',
      'peer-listen': '127.0.0.1:5',
    })
  })

  it('take lists and switches as text from the environment', async () => {
    const env = { HOLDFAST_JOIN: 'a:1, b:2', HOLDFAST_INSECURE: 'true' }
    expect(await readStartSettings({ file: null, env, flags: {} })).toEqual({ join: ['a:1', 'b:2'], insecure: true })
  })

  it('take sizes with units, and reject a size that is too small to be meant as bytes', async () => {
    const [file, env] = [configFile('range-max-size: 1.5GiB\ncache-size: 1GiB\n'), { HOLDFAST_DISK_RESERVE: '8MB' }]
    expect(await readStartSettings({ file, env, flags: {} })).toEqual({
      'range-max-size': 1.5 * 2 ** 30,
      'cache-size': 2 ** 30,
      'disk-reserve': 8e6,
    })
    await expect(readStartSettings({ file: configFile('range-max-size: 64\n'), env, flags: {} })).rejects.toThrow(
      'such as 64MiB',
    )
  })

  it('use the same name for the HTTP port everywhere, and accept off', async () => {
    const file = configFile('http: off\n')
    expect(await readStartSettings({ file, env: {}, flags: {} })).toEqual({ http: 'off' })
    const env = { HOLDFAST_HTTP: '127.0.0.1:1' }
    expect(await readStartSettings({ file, env, flags: {} })).toEqual({ http: '127.0.0.1:1' })
  })

  it('an unknown setting in the file is rejected, naming the setting and the file', async () => {
    const file = configFile('lisen: 127.0.0.1:1\n')
    const read = () => readStartSettings({ file, env: {}, flags: {} })
    await expect(read()).rejects.toThrow(/holdfast\.yaml: unknown setting lisen: expected data-dir, listen/)
  })

  it('an unknown HOLDFAST_ environment variable is reported, and has no effect', async () => {
    const env = { HOLDFAST_LISEN: 'x', HOLDFAST_LISTEN: 'a:1', OTHER: 'x' }
    expect(await readStartSettings({ file: null, env, flags: {} })).toEqual({ listen: 'a:1' })
    expect(unknownVariables(env)).toEqual(['HOLDFAST_LISEN'])
  })

  it.each(['HOLDFAST_data_dir', 'HOLDFAST_DATA-DIR'])('%s sets the directory', async (name) => {
    const env = { [name]: 'old' }
    expect(await readStartSettings({ file: null, env, flags: {} })).toEqual({ 'data-dir': 'old' })
    expect(unknownVariables(env)).toEqual([])
  })

  it.each(['CERT', 'CERTS_DIR', 'CETRS', 'CRETS', 'CERS', 'cert', 'TLS', 'SSL_KEY', 'SECURE', 'INSECRUE'])(
    'HOLDFAST_%s is rejected unless the node requires TLS anyway',
    async (name) => {
      const read = (flags: object) => readStartSettings({ file: null, env: { [`HOLDFAST_${name}`]: 'x' }, flags })
      await expect(read({})).rejects.toThrow(`HOLDFAST_${name} is unknown but looks like a TLS setting`)
      await expect(read({ certs: 'a', insecure: true })).rejects.toThrow('would not require TLS')
      expect(await read({ certs: 'a' })).toEqual({ certs: 'a' })
    },
  )

  it.each(OTHER_VARIABLES)('%s is known, and is not a setting of a node', async (name) => {
    expect(await readStartSettings({ file: null, env: { [name]: 'x' }, flags: {} })).toEqual({})
    expect(unknownVariables({ [name]: 'x' })).toEqual([])
  })

  it('HOLDFAST_ variables that belong to other commands or to Kubernetes are ignored', async () => {
    const env = {
      HOLDFAST_TIER: '1',
      HOLDFAST_ENDPOINTS: 'a:1',
      HOLDFAST_SERVICE_HOST: '10.0.0.1',
      HOLDFAST_SERVICE_PORT_CLIENT: '7400',
      HOLDFAST_PORT: 'tcp://10.0.0.1:7400',
      HOLDFAST_PORT_7400_TCP_ADDR: '10.0.0.1',
    }
    expect(await readStartSettings({ file: null, env, flags: {} })).toEqual({})
    expect(unknownVariables(env)).toEqual([])
  })

  it.each([
    ['not YAML', 'data: [', /holdfast\.yaml: /],
    ['no mapping', '- a\n- b\n', /holdfast\.yaml: .*object/],
    ['a wrong type', 'listen: 7400\n', /holdfast\.yaml: listen: .*string.* got 7400/],
    ['a wrong list', 'join: [a:1, 7]\n', /holdfast\.yaml: join: .*strings/],
    ['a wrong switch', 'insecure: maybe\n', /holdfast\.yaml: insecure: expected true or false, got "maybe"/],
    ['a wrong choice', 'log-level: loud\n', /holdfast\.yaml: log-level: .*debug/],
  ])('reject an invalid file: %s', async (_, text, message) => {
    const file = configFile(text)
    await expect(readStartSettings({ file, env: {}, flags: {} })).rejects.toThrow(message)
  })

  it('a missing file is an error', async () => {
    const file = join(folder, 'missing.yaml')
    await expect(readStartSettings({ file, env: {}, flags: {} })).rejects.toThrow(/missing\.yaml: ENOENT/)
  })
})
