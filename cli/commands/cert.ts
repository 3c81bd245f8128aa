import { isIP } from 'node:net'
import { type Command, InvalidArgumentError, Option } from 'commander'
import { expectAccessName } from '../../src/common/access/policy.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import type { CertificateRequest } from '../../src/common/security/ca.js'
import { appUri, isAppUri } from '../../src/common/security/certificates.js'
import type { HelmRelease } from '../admin/kubernetes-secrets.js'
import { commandGroup, localCommand } from '../command.js'
import type { Context } from '../context.js'
import { appName } from '../input/apps.js'
import { commaList, duration } from '../input/arguments.js'
import { table } from '../output/tables.js'
import { type OutputOptions, type Terminal, writeJson, writeResult } from '../output/terminal.js'

const DAY_MS = 86_400_000
const VALID_DAYS = 365
const ALL_APPS = '*'

interface CertFlags extends OutputOptions, Partial<Record<CertificateRequest['kind'], CertificateRequest[]>> {
  readonly apps?: readonly string[]
  readonly expiresIn: number
  readonly cluster?: string
  readonly renew?: true
}

export function certCommand({ terminal }: Context): Command {
  const create = localCommand('create', {
    summary: 'issue certificates for nodes, app hosts and users, creating a CA if there is none',
    details: `
--node, --host and --user can be repeated. Copy each subfolder to its owner, who passes it as --certs:
  node-NAME, host-NAME, user-NAME
  user-root   has all permissions; other users get theirs from "holdfast user put"
  client      only ca.crt, for users who log in with a password
  authority   the CA, which can issue any certificate: keep it off the cluster's machines

A new host certificate needs --apps. With --apps '*' it is valid for all apps, so its holder can pose as
any host at its addresses. A certificate that you issue again keeps its apps, unless you name others.`,
    examples: [
      'holdfast cert create certs --node a=10.0.0.1 --node b=10.0.0.2 --node c=10.0.0.3,db.example.org',
      "holdfast cert create certs --user ann --host 'shop=*.shop.example.org' --apps shop",
    ],
  })
    .argument('<folder>', 'the folder that holds the CA and all certificates')
    .option(
      '--node <name=address,…>',
      'a node, with the DNS names and IP addresses at which it is reached',
      subjectParser('node'),
    )
    .option(
      '--host <name=address,…>',
      'likewise for an app host or console; the name is also its user name',
      subjectParser('host'),
    )
    .option('--apps <name,…>', "the apps for which the --host certificates are valid, or '*' for all", parseApps)
    .option('--user <name>', 'a user', subjectParser('user'))
    .option('--cluster <name>', 'the cluster name in the certificates of a new CA (default: holdfast)')
    .addOption(expiresInOption())
    .action((folder: string, flags: CertFlags) => issueAndPrint(terminal, folder, flags))

  const renew = localCommand('renew', {
    summary: 'reissue all certificates in a folder',
    details: 'Nodes, hosts and clients reload replaced certificate files without a restart.',
    examples: ['holdfast cert renew certs --expires-in 90d'],
  })
    .argument('<folder>', 'the folder that holds the CA and all certificates')
    .addOption(expiresInOption())
    .action((folder: string, flags: CertFlags) => issueAndPrint(terminal, folder, { ...flags, renew: true }))

  return commandGroup('cert', {}, [create, renew, kubernetesCommand(terminal)])
}

function kubernetesCommand(terminal: Terminal): Command {
  return localCommand('kubernetes', {
    summary: 'print the Secrets that the Helm chart needs, creating what the folder lacks',
    details: `
Besides the certificates, the folder gets the keys secrets.key and backup.key. Keep a copy of it. The
command never replaces these keys or the CA, and Kubernetes refuses Secrets that would. Run it again
after adding an app, and after "holdfast cert renew". See docs/guides/kubernetes.md.`,
    examples: ['holdfast cert kubernetes certs --namespace holdfast --apps shop | kubectl apply --server-side -f -'],
    json: false,
  })
    .argument('<folder>', 'the folder that holds the CA and all certificates')
    .requiredOption('--namespace <name>', 'the namespace of the Helm release', dnsLabel)
    .option('--release <name>', 'the name of the Helm release', dnsLabel, 'holdfast')
    .option('--apps <name,…>', 'the names in the value "apps"', (text, previous?: string[]) =>
      commaList(text, previous).map(dnsLabel),
    )
    .option('--cluster-domain <name>', 'the value "clusterDomain"', dnsName, 'cluster.local')
    .action(async (folder: string, flags: Omit<HelmRelease, 'apps'> & Partial<HelmRelease>) => {
      const { kubernetesSecrets } = await import('../admin/kubernetes-secrets.js')
      const { secrets, created } = await kubernetesSecrets(folder, { apps: [], ...flags, days: VALID_DAYS })
      if (created.length > 0)
        terminal.note(`created ${created.join(' and ')}. Keep a copy of ${folder}: no restore works without it.\n`)
      await writeJson(terminal, { apiVersion: 'v1', kind: 'List', items: secrets })
    })
}

function dnsLabel(text: string): string {
  if (/^[a-z\d]([a-z\d-]{0,61}[a-z\d])?$/.test(text)) return text
  throw new InvalidArgumentError('Expected up to 63 lower-case letters, digits and dashes, with no dash at either end.')
}

const dnsName = (text: string) => text.split('.').map(dnsLabel).join('.')

const expiresInOption = () =>
  new Option('--expires-in <duration>', 'how long the certificates are valid')
    .argParser(duration({ minMs: DAY_MS, maxMs: 3_650 * DAY_MS }))
    .default(VALID_DAYS * DAY_MS, `${VALID_DAYS}d`)

async function issueAndPrint(terminal: Terminal, folder: string, flags: CertFlags): Promise<void> {
  const { node = [], host = [], user = [], apps, expiresIn, cluster, renew } = flags
  if (apps !== undefined && host.length === 0)
    throw new HoldfastError('INVALID_ARGUMENT', `--apps ${apps} applies only to --host; add --host NAME=ADDRESS,…`)
  if (cluster !== undefined) expectAccessName('the cluster', cluster)
  const { issueCertificates, readCertificates } = await import('../admin/cert-folder.js')
  const existing = await readCertificates(folder)
  const hostsOfApps = host.map((each) => ({ ...each, hosts: [...each.hosts, ...appUrisOf(each.name, apps, existing)] }))
  const certificates = await issueCertificates(folder, {
    cluster,
    renew,
    days: expiresIn / DAY_MS,
    subjects: [...node, ...hostsOfApps, ...user],
  })
  const rows = certificates.map((each) => [
    each.folder,
    each.hosts.filter((name) => !isAppUri(name)).join(',') || '-',
    describeApps(each),
    each.until.toISOString().slice(0, 10),
    each.isNew ? 'now' : 'earlier',
  ])
  const headings = ['FOLDER', 'ADDRESSES', 'APPS', 'VALID UNTIL', 'ISSUED']
  await writeResult(terminal, flags, certificates, table(headings, rows))
}

/** Returns the URIs that limit a host certificate to its apps. A certificate without any is valid for all apps. */
function appUrisOf(host: string, apps: CertFlags['apps'], existing: readonly CertificateRequest[]): string[] {
  if (apps !== undefined) return apps.includes(ALL_APPS) ? [] : apps.map(appUri)
  const earlier = existing.find(({ kind, name }) => kind === 'host' && name === host)
  if (earlier !== undefined) return earlier.hosts.filter(isAppUri)
  const advice = `name its apps, or pass --apps '${ALL_APPS}' to let its holder pose as a host of any app`
  throw new HoldfastError('INVALID_ARGUMENT', `the new host certificate ${host} needs --apps: ${advice}`)
}

function describeApps({ kind, hosts }: CertificateRequest): string {
  if (kind !== 'host') return '-'
  const apps = hosts.filter(isAppUri).map((uri) => uri.slice(appUri('').length))
  return apps.join(',') || '(all)'
}

/** Refuses a repeated --apps. Users would expect each to apply to the next --host, but every certificate would get all apps. */
function parseApps(text: string, previous?: readonly string[]): string[] {
  if (previous !== undefined) {
    throw new InvalidArgumentError(
      'Expected --apps once, because it applies to every --host. Run one command for each app.',
    )
  }
  if (text === ALL_APPS) return [ALL_APPS]
  const names = commaList(text)
  if (names.includes(ALL_APPS)) throw new InvalidArgumentError(`Expected either names or '${ALL_APPS}'.`)
  return names.map(appName)
}

/** Returns the parser of --node, --host or --user, which collects the values of a repeated flag. */
function subjectParser(kind: CertificateRequest['kind']) {
  return (text: string, previous: readonly CertificateRequest[] = []): CertificateRequest[] => {
    const [name = '', list] = kind === 'user' ? [text] : text.split(/=(.*)/s)
    expectAccessName(`the name of a ${kind}`, name)
    const hosts = list === undefined ? [] : commaList(list)
    const isHost = (host: string) => isIP(host) !== 0 || /^(\*\.(?=.*\.))?([\w-]+\.)*(?!\d+$)[\w-]+$/.test(host)
    if (previous.some((each) => each.name === name)) throw new InvalidArgumentError('Expected each name once.')
    if (kind === 'user' || (hosts.length > 0 && hosts.every(isHost))) return [...previous, { kind, name, hosts }]
    throw new InvalidArgumentError(
      'Expected a name and addresses without ports, as in a=10.0.0.1,a.example.org,*.example.org.',
    )
  }
}
