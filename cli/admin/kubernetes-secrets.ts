/** Makes the Secrets of the Helm chart, whose templates/certificates.yaml asks cert-manager for the same certificates. */
import { createHash } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { ROOT } from '../../src/common/access/policy.js'
import type { CertificateRequest } from '../../src/common/security/ca.js'
import { appUri, CERTIFICATE_FILES } from '../../src/common/security/certificates.js'
import { generateSecretsKey } from '../../src/platform/deploy/secrets.js'
import { generateBackupKey } from '../../src/server/backup/stores/key.js'
import { createKeyFile } from '../output/output-file.js'
import { issueCertificates } from './cert-folder.js'

const KEYS = [
  { secret: 'secrets-key', file: 'secrets.key', generate: generateSecretsKey },
  { secret: 'backup-key', file: 'backup.key', generate: generateBackupKey },
]

export interface HelmRelease {
  readonly namespace: string
  readonly release: string
  readonly clusterDomain: string
  readonly apps: readonly string[]
}

/**
 * Adds to `folder` the certificates and keys that it lacks for this release, and returns them all as Secrets. `created`
 * has the paths of new keys.
 */
export async function kubernetesSecrets(folder: string, options: HelmRelease & { readonly days: number }) {
  const subjects = subjectsOf(options)
  await issueMissing(folder, [...subjects.values()], options.days)

  const secretOf = (name: string, type: string, data: Readonly<Record<string, string>>) => ({
    apiVersion: 'v1',
    kind: 'Secret',
    metadata: { name: `${options.release}-${name}`, namespace: options.namespace },
    type,
    data,
  })
  const ca = await readData(join(folder, 'client'), [CERTIFICATE_FILES.ca])
  const caType = typeOf('ca', ca[CERTIFICATE_FILES.ca]!)
  const secrets = [secretOf('ca', caType, ca)]
  for (const [secret, { kind, name }] of subjects) {
    const data = await readData(join(folder, `${kind}-${name}`), Object.values(CERTIFICATE_FILES))
    secrets.push(secretOf(secret, caType, data))
  }

  const created: string[] = []
  for (const { secret, file, generate } of KEYS) {
    if (await createFile(join(folder, file), generate())) created.push(join(folder, file))
    const data = await readData(folder, [file])
    secrets.push(secretOf(secret, typeOf('key', data[file]!), data))
  }
  return { secrets, created }
}

/**
 * Kubernetes never changes a Secret's type. With a fingerprint in it, it accepts renewed certificates, but neither
 * another CA nor another key. An immutable Secret would not do even for a key: after it is deleted and created again
 * on purpose, a kubelet may still give new pods the old one.
 */
function typeOf(kind: 'ca' | 'key', content: string): string {
  return `holdfast/${kind}-${createHash('sha256').update(content).digest('hex').slice(0, 16)}`
}

/** Returns the subject of each certificate, by the name of its Secret without that of the release. */
function subjectsOf({ namespace, release, clusterDomain, apps }: HelmRelease): Map<string, CertificateRequest> {
  const service = (suffix: string) => `${release}${suffix}.${namespace}.svc`
  const host = (name: string, ...hosts: string[]) => ({ kind: 'host', name, hosts }) as const
  const subjects = new Map<string, CertificateRequest>([
    // `kubectl port-forward` listens on loopback.
    ['node', { kind: 'node', name: 'all', hosts: [service(''), `*.${service('')}`, '127.0.0.1'] }],
    ['root', { kind: 'user', name: ROOT, hosts: [] }],
    ['runner', host('runner', service('-runner'), `*.${service('-runner')}.${clusterDomain}`)],
    ['console', host('console', service('-console'), 'localhost')],
    ['saver', host('saver', service('-backup-follow'))],
    ['prometheus', { kind: 'user', name: 'prometheus', hosts: [] }],
  ])
  for (const app of apps) {
    // Without the prefix, an app named `admin` would act as the user of that name.
    const user = `app-${app}`
    const name = service(`-${user}`)
    const pods = `*.${namespace}.pod.${clusterDomain}`
    subjects.set(user, host(user, name, `${name}.${clusterDomain}`, pods, appUri(app)))
  }
  return subjects
}

/** A certificate that lacks a name is issued again, and keeps the names that it has. */
async function issueMissing(folder: string, wanted: readonly CertificateRequest[], days: number): Promise<void> {
  const existing = await issueCertificates(folder, { subjects: [], days })
  const subjects = wanted.flatMap((subject) => {
    const old = existing.find(({ kind, name }) => kind === subject.kind && name === subject.name)
    if (old === undefined) return [subject]
    const missing = subject.hosts.filter((host) => !old.hosts.includes(host))
    return missing.length === 0 ? [] : [{ ...subject, hosts: [...old.hosts, ...missing] }]
  })
  await issueCertificates(folder, { subjects, days })
}

async function readData(folder: string, files: readonly string[]): Promise<Record<string, string>> {
  const data: Record<string, string> = {}
  for (const file of files) data[file] = await readFile(join(folder, file), 'base64')
  return data
}

/** Returns false, and changes nothing, if the file exists. */
async function createFile(path: string, text: string): Promise<boolean> {
  try {
    await createKeyFile(path, text)
    return true
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EEXIST') return false
    throw error
  }
}
