import type { Command } from 'commander'
import { describePause } from '../../src/app/runtime/routing/home.js'
import { readRegistry } from '../../src/app/runtime/routing/registry.js'
import { readApps, readHosts } from '../../src/app/runtime/storage/inspect/lists.js'
import type { Holdfast } from '../../src/client/index.js'
import { APP_FORMAT } from '../../src/common/base/library.js'
import { type AppHealth, readAppHealth, readPermissionOf } from '../../src/platform/deploy/health.js'
import { type HttpAddresses, httpAddressesOf } from '../../src/platform/deploy/http-addresses.js'
import { readManifests } from '../../src/platform/deploy/release-history.js'
import { hasDeployment } from '../../src/platform/deploy/spec.js'
import { readAppStatus, readRunners } from '../../src/platform/deploy/status.js'
import type { AppStatus } from '../../src/platform/deploy/types.js'
import { withDeployment } from '../admin/deployments.js'
import { clusterCommand } from '../command.js'
import type { Context } from '../context.js'
import { appArgument } from '../input/apps.js'
import type { ClusterOptions } from '../input/arguments.js'
import { printable } from '../output/printable.js'
import { problemsText } from '../output/problems.js'
import { table } from '../output/tables.js'
import { writeResult } from '../output/terminal.js'

export function statusCommand(context: Context): Command {
  return clusterCommand('status', {
    summary: 'show the format, addresses and hosts of an app, and why it is awake, asleep or crashing',
    examples: ['holdfast app status shop'],
  })
    .addArgument(appArgument())
    .action((app: string, options: ClusterOptions) =>
      withDeployment(context, options, { app, permission: 'inspect', mayBeNew: true }, async ({ db }) => {
        const isSelfManaged = !(await hasDeployment({ db, app })) && (await readApps(db)).includes(app)
        // This throws for an app that does not exist.
        const deployment = isSelfManaged ? null : await readAppStatus(db, app, Date.now())
        const health = await readAppHealth({ db, nowMs: Date.now(), mayRead: readPermissionOf(db) }, app)
        const format = (await readRegistry(db, app)).format.number
        const { status, text } =
          deployment === null
            ? await reportSelfManaged(db, health, format)
            : reportDeployed(deployment, format, await readHttpAddresses(db, deployment))
        const problems = health.problems.filter(({ kind }) => kind !== 'deployment')
        await writeResult(context.terminal, options, { ...status, format, problems }, text + problemsText(problems))
      }),
    )
}

async function readHttpAddresses(db: Holdfast, { app, release }: AppStatus): Promise<HttpAddresses> {
  const runners = await readRunners(db, app, Date.now())
  if (release === null) return httpAddressesOf(app, runners, { hasHttp: false })
  // The status must also work if the manifest is malformed.
  const manifests = await readManifests({ db, app }, [release]).catch(() => null)
  return httpAddressesOf(app, runners, manifests?.get(release) ?? {})
}

function reportDeployed(status: AppStatus, format: number, { urls, problem }: HttpAddresses) {
  const { app, state, reason, release, wakeAt, hosts, unfitRunners, failedRelease } = status
  const total = (counts = {}) => Object.values<number>(counts).reduce((sum, count) => sum + count, 0)
  const rows = hosts.map(({ id, runner, libraryVersion, release, phase, load, tasks, unreachable }) => [
    `host-${id}`,
    printable(runner),
    printable(libraryVersion),
    release,
    unreachable === null ? phase : 'unreachable',
    total(load?.running),
    total(load?.queued),
    `${Math.round(100 * (load?.utilization ?? 0))}%`,
    tasks?.join() ?? 'everything',
  ])
  const headings = ['HOST', 'RUNNER', 'VERSION', 'RELEASE', 'STATE', 'RUNNING', 'QUEUED', 'BUSY', 'SERVES']
  const warnings = [...(failedRelease === null ? [] : [failedRelease]), ...unfitRunners]
    .map(({ message }) => message)
    .filter((message) => message !== reason)
  const http = problem ?? urls.join(', ')
  const text = [
    `App:      ${app}`,
    formatLine(app, format),
    ...(http === '' ? [] : [`HTTP:     ${printable(http)}`]),
    `Release:  ${release ?? '-'}`,
    `State:    ${state}${wakeAt === null ? '' : ` until ${new Date(wakeAt).toISOString()}`}`,
    `Reason:   ${printableLines(reason)}`,
    ...warnings.map((message) => `Warning:  ${printableLines(message)}`),
    rows.length === 0 ? '' : `\n${table(headings, rows)}`,
  ].join('\n')
  return { status: { ...status, urls, httpProblem: problem }, text }
}

async function reportSelfManaged(db: Holdfast, { app, state, pause }: AppHealth, format: number) {
  const registered = await readHosts(db, [app], Date.now())
  const hosts = registered.map(({ host, address, libraryVersion, up }) => ({ host, address, libraryVersion, up }))
  const reason = pause === null ? 'you run its hosts yourself' : describePause(app, pause)
  const rows = hosts.map(({ host, address, libraryVersion, up }) =>
    [host, address, libraryVersion, up ? 'up' : 'down'].map(printable),
  )
  const text = [
    `App:      ${app}`,
    formatLine(app, format),
    `State:    ${state}`,
    `Reason:   ${printableLines(reason)}`,
    rows.length === 0 ? '' : `\n${table(['HOST', 'ADDRESS', 'VERSION', 'STATE'], rows)}`,
  ].join('\n')
  return { status: { app, state, reason, release: null, hosts }, text }
}

function formatLine(app: string, format: number): string {
  const line = `Format:   ${format}`
  if (format > APP_FORMAT) return `${line}, which is newer than this tool; upgrade it`
  if (format < APP_FORMAT) return `${line}, until \`holdfast app finalize-upgrade ${app}\` raises it to ${APP_FORMAT}`
  return line
}

function printableLines(text: string): string {
  return text.split('\n').map(printable).join('\n')
}
