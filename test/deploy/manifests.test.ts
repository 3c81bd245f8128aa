// test/kubernetes checks the Helm chart.
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { readStartSettings } from '../../cli/node/start-config.js'
import { STOP_MS_MAX } from '../../cli/node/stop.js'
import { root } from '../conventions/project.js'
import { imageEnvironment, readDeployFile, services, unit, unitEnvironment } from './manifests.js'

const deployments = [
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
