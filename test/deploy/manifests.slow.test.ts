import { join } from 'node:path'
import { afterEach, describe, expect, it, vi } from 'vitest'
import { parseAllDocuments } from 'yaml'
import { issueCertificates } from '../../cli/admin/cert-folder.js'
import { fetchPage } from '../../cli/debug/cluster.js'
import { readStartSettings } from '../../cli/node/start-config.js'
import { STOP_MS_MAX } from '../../cli/node/stop.js'
import { CliProcess } from '../cli/cli-process.js'
import { root } from '../conventions/project.js'
import { freePort, ServerFixture } from '../server/support.js'
import { WAIT } from '../support/wait.js'
import {
  container,
  imageEnvironment,
  pod,
  podEnvironment,
  readDeployFile,
  services,
  specOf,
  unit,
  unitEnvironment,
} from './manifests.js'

const fixture = new ServerFixture()
afterEach(() => fixture.clear())

const deployments = [
  { name: 'Kubernetes', file: null, env: podEnvironment('holdfast-1'), grace: pod.terminationGracePeriodSeconds },
  ...['holdfast-0', 'holdfast-1', 'holdfast-2'].map((name) => ({
    name: `compose, ${name}`,
    file: null,
    env: { ...imageEnvironment, ...services[name]!.environment },
    grace: Number(services[name]!.stop_grace_period.replace(/s$/, '')),
  })),
  {
    name: 'systemd',
    file: join(root, 'deploy/systemd/holdfast.yaml'),
    env: unitEnvironment,
    grace: Number(unit.TimeoutStopSec),
  },
]

describe.each(deployments)('$name', ({ file, env, grace }) => {
  it('has valid settings with TLS, and advertises an address in the join list', async () => {
    const settings = await readStartSettings({ file, env, flags: {} })
    expect(settings.certs).toBe('/etc/holdfast/certs')
    expect(settings.insecure).toBeUndefined()
    const peerAddress = settings['peer-advertise'] ?? settings['peer-listen']!
    expect(settings.join).toContain(peerAddress)
    expect(settings.advertise ?? settings.listen).toBe(peerAddress.replace(':7500', ':7400'))
  })

  it('has the settings of Node that the documentation recommends', () => {
    const { UV_THREADPOOL_SIZE: threads, NODE_OPTIONS: options } = env as Record<string, string>
    const line = `UV_THREADPOOL_SIZE=${threads} NODE_OPTIONS=${options} holdfast start`
    expect(readDeployFile('../docs/guides/operations.md')).toContain(line)
  })

  it('has a grace period well above the shutdown timeout of a node', () => {
    expect(grace * 1_000).toBeGreaterThanOrEqual(STOP_MS_MAX + 5_000)
  })
})

it.each(['backup', 'backup-follow'])('the pod of %s.yaml has the backup key where its commands look for it', (name) => {
  const { spec } = parseAllDocuments(readDeployFile(`kubernetes/${name}.yaml`))
    .at(-1)!
    .toJS()
  const { containers, volumes } = (spec.jobTemplate?.spec ?? spec).template.spec
  const [{ env, volumeMounts }] = containers
  const isKey = (each: { name: string }) => each.name === 'key'
  expect(volumes.find(isKey).secret.secretName).toBe('holdfast-backup-key')
  expect(env).toContainEqual({ name: 'HOLDFAST_BACKUP_KEY', value: `${volumeMounts.find(isKey).mountPath}/backup.key` })
})

it('no pod waits for the readiness of another, which needs a majority', () => {
  expect(specOf('StatefulSet').podManagementPolicy).toBe('Parallel')
  expect(specOf('Service').publishNotReadyAddresses).toBe(true)
})

it('three pods, moved to loopback, are live before init, ready after it, and end on SIGTERM', async () => {
  const folder = await fixture.folder()
  const subjects = [{ kind: 'node', name: 'all', hosts: ['localhost'] }] as const
  await issueCertificates(join(folder, 'certs'), { subjects, days: 1 })
  const ports = new Map<string, number>()
  for (const number of [0, 1, 2]) {
    for (const { containerPort } of container.ports) ports.set(`${number}:${containerPort}`, await freePort())
  }
  const pods = [0, 1, 2].map((number) => {
    const moved = JSON.stringify(podEnvironment(`holdfast-${number}`))
      .replaceAll(/0\.0\.0\.0:(\d+)/g, (_, port) => `127.0.0.1:${ports.get(`${number}:${port}`)}`)
      .replaceAll(
        /holdfast-(\d)\.holdfast\.holdfast\.svc:(\d+)/g,
        (_, of, port) => `localhost:${ports.get(`${of}:${port}`)}`,
      )
      .replace('/var/lib/holdfast', join(folder, `volume-${number}`))
      .replace('/etc/holdfast/certs', join(folder, 'certs/node-all'))
    const env = JSON.parse(moved) as Record<string, string>
    const node = new CliProcess(container.args, { env })
    fixture.onCleanup(() => node.stop('SIGKILL'))
    const probe = async (kind: 'startupProbe' | 'livenessProbe' | 'readinessProbe') => {
      const { scheme, port, path } = container[kind].httpGet
      const { containerPort } = container.ports.find(({ name }) => name === port)!
      const address = `127.0.0.1:${ports.get(`${number}:${containerPort}`)}`
      const credentials = scheme === 'HTTPS' ? { certs: join(folder, 'certs/client') } : {}
      return JSON.parse((await fetchPage({ address, path }, { credentials, timeoutMs: 60_000 }))[0]!) as object
    }
    return { env, node, probe }
  })

  for (const { node, probe } of pods) {
    await node.until(/"msg":"listening"/)
    expect([await probe('startupProbe'), await probe('livenessProbe')]).toEqual([{ live: true }, { live: true }])
    expect(await probe('readinessProbe')).toEqual({ ready: false, reason: 'no cluster' })
  }
  const init = await vi.waitUntil(async () => {
    const attempt = new CliProcess(['init'], { env: pods[0]!.env })
    // A slow machine may miss the deadline.
    return [3, 4].includes((await attempt.ended).code!) ? null : attempt
  }, WAIT)
  expect(init.out, init.err).toMatch(/with 3 nodes/)
  for (const { probe } of pods) await expect.poll(() => probe('readinessProbe')).toMatchObject({ ready: true })
  expect(await pods[0]!.node.stop('SIGTERM')).toBe(0)
})
