import { expect, it } from 'vitest'
import { parse } from 'yaml'
import { runnerCommand } from '../../cli/commands/runner.js'
import type { Context } from '../../cli/context.js'
import { formatPortRange } from '../../src/common/process/port-range.js'
import { renderRunnerMetrics } from '../../src/platform/runner/node/metrics.js'
import { DEFAULT_HOST_PORTS } from '../../src/platform/runner/node/service.js'
import type { Runner } from '../../src/platform/runner/types.js'
import { readDeployFile } from './manifests.js'

const service = parse(readDeployFile('compose.yaml'), { merge: true }).services.runner
const [, appFlags = ''] = /^APP_FLAGS=(.*)/m.exec(readDeployFile('systemd/runner.env'))!
const unit = readDeployFile('systemd/holdfast-runner.service').replace('$APP_FLAGS', appFlags).replaceAll('\\\n', '')

it.each([
  ['compose', service.command.join(' '), service.stop_grace_period],
  ['systemd', /^ExecStart=.*/m.exec(unit)![0], /^TimeoutStopSec=(.*)/m.exec(unit)![1]],
])('%s starts a runner with known flags and TLS, and gives it time to stop', (_, line, graceSeconds) => {
  const command = runnerCommand({} as Context)
  const flags = line.match(/--[\w-]+/g)
  expect(command.options.map(({ long }) => long)).toEqual(expect.arrayContaining(flags))
  expect(flags).toEqual(expect.arrayContaining(['--apps', '--certs', '--app-certs', '--secrets-key', '--listen']))
  expect(Number.parseInt(graceSeconds, 10) * 1_000).toBeGreaterThan(command.opts().shutdownGracePeriod + 10_000)
})

it.each([
  ['compose', service.command.join(' '), service.healthcheck.test.join(' ')],
  ['systemd', /^ExecStart=.*/m.exec(unit)![0], unit],
])('%s gives a runner the ports that the reference lists, and checks its readiness', (_, line, check) => {
  const ports = line.match(/(?<=--(host-ports.|http.shop=|metrics.\S+:))[\d-]+/g).sort()
  expect(ports).toEqual([formatPortRange(DEFAULT_HOST_PORTS), '7800', '7900'])
  for (const port of ports) expect(readDeployFile('../docs/reference/cluster.md')).toContain(`| ${port} |`)
  expect(check).toMatch(/https.*(7900|metrics).*\/readyz/i)
})

it('a runner without apps reports the metric of the autoscaler, and the reference lists every metric', async () => {
  const page = await renderRunnerMetrics(
    { reservedMemoryMb: 0, crashes: new Map(), demand: () => [] } as unknown as Runner,
    1,
    [],
  )
  const [, metric] = /metric: \{ name: (\w+) \}/.exec(readDeployFile('helm/holdfast/templates/runners.yaml'))!
  expect(page).toContain(`\n${metric} 0\n`)
  const namesIn = (text: string) => new Set(text.match(/holdfast_runner_\w+/g))
  expect(namesIn(readDeployFile('../docs/reference/metrics.md'))).toEqual(namesIn(page))
})
