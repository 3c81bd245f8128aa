/** Runs tools/release.mjs with the real npm and Helm. Its registry is a stub on loopback, and pushes are only recorded. */
import { execFile, execFileSync, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, type IncomingMessage } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { parse } from 'yaml'
import { root } from '../conventions/project.js'

const isInstalled = (program: string) => spawnSync(program, ['--help']).status === 0
const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as { version: string }
const CHART = join(root, 'deploy/helm/holdfast')

it.skipIf(!isInstalled('actionlint'))('the workflows pass actionlint (needs actionlint)', () => {
  expect(spawnSync('actionlint', { cwd: root, encoding: 'utf8' })).toMatchObject({ status: 0, stdout: '', stderr: '' })
})

it('only a job that waits for the checks and an approval can write anything', () => {
  const workflow = parse(readFileSync(join(root, '.github/workflows/release.yml'), 'utf8'))
  const jobs = Object.values<{ permissions?: object }>(workflow.jobs)
  expect(workflow.permissions).toEqual({ contents: 'read' })
  expect(jobs.filter(({ permissions }) => permissions !== undefined)).toMatchObject([
    { needs: ['checks', 'build'], environment: 'release' },
  ])
})

describe.skipIf(!isInstalled('helm'))('a release (needs helm)', () => {
  const EVERYTHING = ['image', 'chart', 'holdfast', 'holdfast-server']
  let folder = ''
  /** The documents that the registry has, by the name of their package. */
  const published = new Map<string, unknown>()
  /** The part whose upload fails. */
  let failing = ''
  let isRegistryDown = false

  const registry = createServer((request, response) => {
    void answer(request).then(([status, body]) =>
      response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body)),
    )
  })

  async function answer(request: IncomingMessage): Promise<[number, unknown]> {
    const name = request.url!.slice(1)
    if (isRegistryDown) return [503, {}]
    if (request.method === 'GET') return published.has(name) ? [200, published.get(name)] : [404, {}]
    const { _attachments, ...document } = (await json(request)) as Record<string, unknown>
    if (name === failing || published.has(name)) return [403, {}]
    published.set(name, document)
    writeFileSync(join(folder, 'uploads'), `${name}\n`, { flag: 'a' })
    return [200, {}]
  }

  function release(...args: string[]): Promise<{ code: number; output: string }> {
    const host = `127.0.0.1:${(registry.address() as AddressInfo).port}`
    // Nothing else is inherited, so that no setting or credential can lead to a real registry.
    const env = {
      PATH: `${join(folder, 'bin')}:${process.env.PATH}`,
      HOME: folder,
      FAILING: failing,
      npm_config_registry: `http://${host}`,
      npm_config_fetch_retries: '0',
      npm_config_update_notifier: 'false',
      npm_config_prefer_online: 'true',
    }
    writeFileSync(join(folder, '.npmrc'), `//${host}/:_authToken=none\n`)
    const defaults = ['--tag', `v${version}`, '--repository', 'Acme/holdfast', '--folder', join(folder, 'release')]
    return new Promise((resolve) =>
      execFile(process.execPath, [join(root, 'tools/release.mjs'), ...defaults, ...args], { env }, (error, out, err) =>
        resolve({ code: Number(error?.code ?? 0), output: out + err }),
      ),
    )
  }

  const uploads = () => readFileSync(join(folder, 'uploads'), 'utf8').split('\n').slice(0, -1)
  const output = (program: string, ...args: string[]) =>
    execFileSync(program, args, { cwd: join(folder, 'release'), encoding: 'utf8' })

  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), 'holdfast-release-'))
    await once(registry.listen(0, '127.0.0.1'), 'listening')
    const helm = execFileSync('sh', ['-c', 'command -v helm'], { encoding: 'utf8' }).trim()
    const upload = (part: string) => `[ "$FAILING" != ${part} ] && echo ${part} >> "$HOME/uploads"`
    const stubs = {
      // The lifecycle test builds the real image.
      buildah: 'touch "$HOME/release/image.tar"',
      skopeo: upload('image'),
      helm: `[ "$1" = push ] || exec '${helm}' "$@"\n${upload('chart')}`,
    }
    mkdirSync(join(folder, 'bin'))
    for (const [name, script] of Object.entries(stubs))
      writeFileSync(join(folder, 'bin', name), `#!/bin/sh\n${script}\n`, { mode: 0o755 })
    const built = await release('build')
    expect(built.code, built.output).toBe(0)
  })

  beforeEach(() => {
    published.clear()
    failing = ''
    isRegistryDown = false
    writeFileSync(join(folder, 'uploads'), '')
  })

  afterAll(() => {
    registry.close()
    rmSync(folder, { recursive: true })
  })

  it.each(['holdfast', 'holdfast-server'])('names the repository in %s, which provenance requires', (name) => {
    const manifest = JSON.parse(output('tar', '-xzOf', `${name}-${version}.tgz`, 'package/package.json'))
    expect(manifest.repository.url).toBe('git+https://github.com/Acme/holdfast.git')
  })

  it('has a chart that uses the published image', () => {
    const values = parse(output('helm', 'show', 'values', `chart/holdfast-${version}.tgz`))
    expect(values.image.repository).toBe('ghcr.io/acme/holdfast')
  })

  it('uploads nothing in a dry run, but says what it would', async () => {
    const { code, output } = await release('publish', '--dry-run')
    expect([code, uploads()], output).toEqual([0, []])
    expect(output).toMatch(/would run: skopeo copy \S+ docker:\/\/ghcr.io\/acme\/holdfast:\d/)
    expect(output).toMatch(/would run: helm push \S+ oci:\/\/ghcr.io\/acme\/charts\n/)
    expect(output).toContain(`+ holdfast-server@${version}`)
  })

  it.each([
    ['image', EVERYTHING],
    ['chart', ['image', ...EVERYTHING]],
    ['holdfast', ['image', 'chart', ...EVERYTHING]],
    ['holdfast-server', EVERYTHING],
  ])('is completed by a second attempt if the upload of %s has failed', async (part, expected) => {
    failing = part
    expect(await release('publish')).toMatchObject({ code: 1 })
    failing = ''
    expect(await release('publish')).toMatchObject({ code: 0 })
    expect(uploads()).toEqual(expected)
  })

  it('changes nothing once it is complete', async () => {
    await release('publish')
    expect(await release('publish')).toMatchObject({ code: 0 })
    expect(uploads()).toEqual(EVERYTHING)
  })

  it('is not held back by an earlier version on npm', async () => {
    published.set('holdfast', documentOf('0.0.1'))
    failing = 'holdfast'
    await release('publish')
    expect(uploads()).toEqual(['image', 'chart'])
  })

  it('is refused if npm has other contents under its version', async () => {
    published.set('holdfast', documentOf(version))
    expect(await release('publish')).toEqual({ code: 1, output: expect.stringContaining('with other contents') })
    expect(uploads()).toEqual([])
  })

  it('uploads nothing while npm cannot say what it has', async () => {
    isRegistryDown = true
    expect(await release('publish')).toEqual({ code: 1, output: expect.stringContaining('npm cannot tell') })
    expect(uploads()).toEqual([])
  })

  describe.each(['build', 'publish'])('%s', (command) => {
    it('refuses a tag of another version', async () => {
      const refusal = { code: 1, output: expect.stringContaining('but the tag is v9.9.9') }
      expect(await release(command, '--tag', 'v9.9.9')).toEqual(refusal)
    })

    it.each(['version', 'appVersion'])('refuses a chart with another %s', async (field) => {
      const chart = join(folder, `chart-${command}-${field}`)
      cpSync(CHART, chart, { recursive: true })
      const metadata = readFileSync(join(chart, 'Chart.yaml'), 'utf8')
      writeFileSync(join(chart, 'Chart.yaml'), metadata.replace(new RegExp(`^${field}:.*`, 'm'), `${field}: 9.9.9`))
      const refusal = { code: 1, output: expect.stringContaining(`but the chart's ${field} is 9.9.9`) }
      expect(await release(command, '--chart', chart)).toEqual(refusal)
    })
  })
})

/** The registry's document for a package `holdfast` that has one version. */
function documentOf(only: string) {
  const versions = { [only]: { name: 'holdfast', version: only, dist: { integrity: 'sha512-other' } } }
  return { name: 'holdfast', 'dist-tags': { latest: only }, versions }
}
