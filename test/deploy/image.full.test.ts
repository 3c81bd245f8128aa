// Builds the image, and follows the Compose sections of docs/guides/deploy.md with it.
import { chownSync, mkdirSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest'
import { TEMPLATES } from '../../cli/new/templates.js'
import { outputOf } from './image/base.js'
import { Compose } from './image/compose.js'
import { buildImage, canBuildImage, type Image } from './image/image.js'
import { services } from './manifests.js'

const NODES = ['holdfast-0', 'holdfast-1', 'holdfast-2']
const USER = 10_001
const BUILD_TIMEOUT_MS = 1_800_000
const RETRIES = { timeout: 90_000, interval: 1_000 }

describe.skipIf(!canBuildImage)('the image (needs root, buildah, debootstrap and ip)', () => {
  let folder: string
  let image: Image

  beforeAll(() => {
    folder = mkdtempSync(join(tmpdir(), 'holdfast-image-'))
    mkdirSync(join(folder, 'home'))
    chownSync(join(folder, 'home'), USER, USER)
  })
  afterAll(() => rmSync(folder, { recursive: true }))

  beforeAll(async () => {
    image = await buildImage(folder)
  }, BUILD_TIMEOUT_MS)

  /** Runs a program in the image, on this machine's network and with a volume as its working directory. */
  function run(...program: string[]): Promise<string> {
    const options = [...image.npmOptions, `--volume=${folder}/home:/var/lib/holdfast`]
    return outputOf('buildah', ...image.runArguments(options, program))
  }

  it('runs as an unprivileged user', async () => {
    expect(await run('id', '-u')).toBe(String(USER))
  })

  it('has the AWS SDK, for backups to S3', async () => {
    const script = "typeof require('/opt/holdfast/node_modules/@aws-sdk/client-s3').S3Client"
    expect(await run('node', '--print', script)).toBe('function')
  })

  it.each(['typescript', 'vitest'])('does not have the development dependency %s', (name) => {
    expect(readdirSync(join(image.rootfs, 'opt/holdfast/node_modules'))).not.toContain(name)
  })

  it.each(Object.keys(TEMPLATES))('creates a project from the template %s', async (template) => {
    await run(...image.entrypoint, 'new', template, '--template', template)
    expect(readdirSync(join(folder, 'home', template))).toEqual(expect.arrayContaining(['app.ts', 'vendor']))
  })

  describe('with the services of the Compose file', () => {
    let compose: Compose
    const admin = (...command: string[]) => compose.run('admin', { command })

    beforeAll(async () => {
      compose = new Compose(image, folder)
      await compose.run('certs')
      for (const node of NODES) compose.start(node)
      try {
        // Compose restarts these two until they succeed.
        await vi.waitFor(() => compose.run('admin'), RETRIES)
        await vi.waitFor(() => compose.run('users'), RETRIES)
      } catch (cause) {
        throw new Error(`the cluster did not start:\n${compose.logs}`, { cause })
      }
      compose.start('runner')
    })
    afterAll(() => compose.down())
    beforeEach(({ onTestFailed }) => onTestFailed(() => console.error(compose.logs)))

    it.each(NODES)('passes the health check of %s', async (node) => {
      const [, ...command] = services[node]!.healthcheck!.test
      await expect.poll(() => compose.run(node, { entrypoint: [], command }), RETRIES).toBe('')
    })

    it('stores and returns a value', async () => {
      await admin('put', 'greeting', 'hello')
      expect(await admin('get', 'greeting')).toBe('hello')
    })

    it.each(['certs', 'admin', 'users'])('can run %s again, as each `up` does', async (service) => {
      await expect(compose.run(service)).resolves.toEqual(expect.any(String))
    })

    it('backs up continuously, and shows that to Prometheus', async () => {
      compose.start('backup-follow')
      compose.start('backup')
      await expect.poll(() => compose.logs, RETRIES).toMatch(/backup-follow: .*\(version \d+\)/)
      await expect.poll(() => compose.logs, RETRIES).toContain('backup: deleted 0 backups')
      const script = `
        const [ca, cert, key] = ['ca.crt', 'tls.crt', 'tls.key'].map((name) => fs.readFileSync('certs/user-prometheus/' + name))
        https.get('https://backup-follow:7950/metrics', { ca, cert, key }, (response) => response.pipe(process.stdout))`
      const page = await compose.run('admin', { entrypoint: ['node', '--eval'], command: [script] })
      expect(page).toContain('holdfast_backup_lag_seconds')
    })

    it('deploys a new project, which the runner serves to visitors over HTTPS', async () => {
      await run(...image.entrypoint, 'new', 'project')
      await run('sh', '-c', 'cd project && npm install --omit=dev --no-audit')
      await compose.run('admin', {
        command: ['deploy', '/src/app.ts', '--app', 'shop'],
        volumes: [`${folder}/home/project:/src:ro`],
      })
      const script = `
        const ca = fs.readFileSync('certs/client/ca.crt')
        const options = { ca, method: 'POST', headers: { 'content-type': 'application/json' } }
        https.request('https://runner:7800/counter/visits/add', options, (response) => response.pipe(process.stdout)).end('[3]')`
      expect(await compose.run('admin', { entrypoint: ['node', '--eval'], command: [script] })).toBe('3')
    })
  })
})
