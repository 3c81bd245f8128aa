import { existsSync } from 'node:fs'
import { readdir, rename, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { ROOT } from '../../src/common/access/policy.js'
import { invalidArgument } from '../../src/common/base/arguments.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import {
  type CertificateRequest,
  createCa,
  issueCertificate,
  type KeyPair,
  parseCertificate,
} from '../../src/common/security/ca.js'
import { CERTIFICATE_FILES, readIfExists } from '../../src/common/security/certificates.js'
import { makeDurableDirectory, syncDirectory } from '../../src/store/storage/directories.js'

const DAY_MS = 86_400_000
const CA_VALID_DAYS = 3_650
const CA_KEY_FILE = 'ca.key'

export interface IssueOptions {
  readonly subjects: readonly CertificateRequest[]
  readonly days: number
  readonly cluster?: string | undefined
  /** Reissues every certificate that the folder already contains. */
  readonly renew?: boolean | undefined
}

/**
 * Issues the requested certificates into subfolders of `folder`. A new folder also gets a CA and a certificate for the
 * root user. Returns every certificate in the folder, old and new.
 */
export async function issueCertificates(folder: string, options: IssueOptions) {
  await makeDurableDirectory(folder)
  const existing = await readCertificates(folder)
  if (options.renew && existing.length === 0)
    throw invalidArgument('the folder', folder, 'a folder with certificates from `holdfast cert create`')
  const ca = await loadOrCreateCa(join(folder, 'authority'), options.cluster, existing.length === 0)
  const root: CertificateRequest[] = existing.length === 0 ? [{ kind: 'user', name: ROOT, hosts: [] }] : []
  const pathOf = ({ kind, name }: CertificateRequest) => join(folder, `${kind}-${name}`)
  const { subjects } = options
  const wanted = new Map([...root, ...(options.renew ? existing : []), ...subjects].map((each) => [pathOf(each), each]))
  await replaceFiles(join(folder, 'client'), { [CERTIFICATE_FILES.ca]: ca.cert })
  for (const [path, subject] of wanted) {
    const { cert, key } = await issueCertificate(ca, subject, Date.now() + options.days * DAY_MS)
    await replaceFiles(path, {
      [CERTIFICATE_FILES.ca]: ca.cert,
      [CERTIFICATE_FILES.key]: key,
      [CERTIFICATE_FILES.cert]: cert,
    })
  }
  return (await readCertificates(folder)).map((each) => ({
    folder: pathOf(each),
    ...each,
    isNew: wanted.has(pathOf(each)),
  }))
}

export async function readCertificates(folder: string) {
  if (!existsSync(folder)) return []
  const subfolders = (await readdir(folder, { withFileTypes: true })).filter(
    (each) => each.isDirectory() && /^(node|host|user)-/.test(each.name),
  )
  const certs = await Promise.all(
    subfolders.map(({ name }) => readIfExists(join(folder, name, CERTIFICATE_FILES.cert))),
  )
  return certs.flatMap((cert) => (cert === undefined ? [] : [parseCertificate(cert)]))
}

async function loadOrCreateCa(path: string, cluster: string | undefined, mayCreate: boolean): Promise<KeyPair> {
  const [cert, key] = await Promise.all(
    [CERTIFICATE_FILES.ca, CA_KEY_FILE].map((name) => readIfExists(join(path, name))),
  )
  if (cert === undefined && mayCreate) {
    const created = await createCa(cluster ?? 'holdfast', Date.now() + CA_VALID_DAYS * DAY_MS)
    await replaceFiles(path, { [CA_KEY_FILE]: created.key, [CERTIFICATE_FILES.ca]: created.cert })
    return created
  }
  if (cert === undefined || key === undefined) {
    throw new HoldfastError(
      'FAILED_PRECONDITION',
      `${path} lacks ${CERTIFICATE_FILES.ca} or ${CA_KEY_FILE}: restore these files, or create a new CA in a new folder`,
    )
  }
  const caCluster = parseCertificate(cert).cluster
  if ((cluster ?? caCluster) !== caCluster) throw invalidArgument('the cluster', cluster, `${caCluster}, as in ${path}`)
  return { cert, key }
}

/** Replaces each file atomically, because a running node may be reading it. */
async function replaceFiles(path: string, files: Readonly<Record<string, string>>): Promise<void> {
  await makeDurableDirectory(path, { mode: 0o777 })
  for (const [name, text] of Object.entries(files)) {
    await writeFile(join(path, `${name}.new`), text, { mode: name.endsWith('.key') ? 0o600 : 0o644, flush: true })
  }
  for (const name of Object.keys(files)) await rename(join(path, `${name}.new`), join(path, name))
  await syncDirectory(path)
}
