import { mkdir, readdir, rename, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { ROOT } from '../../src/common/access/policy.js'
import { invalidArgument } from '../../src/common/base/arguments.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import { type CertificateRequest, parseCertificate, issueCertificate, type KeyPair, createCa } from '../../src/common/security/ca.js'
import { CERTIFICATE_FILES, readIfExists } from '../../src/common/security/certificates.js'

const DAY_MS = 86_400_000
const AUTHORITY_DAYS = 3_650
const AUTHORITY_KEY = 'ca.key'

export interface CertOrder {
  readonly applicants: readonly CertificateRequest[]
  readonly days: number
  readonly cluster?: string | undefined
  /** Issues those that are in the folder again. */
  readonly renew?: boolean | undefined
}

/** Issues certificates into subfolders, and makes the authority unless it is there. Returns all that are there then. */
export async function fillCertFolder(folder: string, order: CertOrder) {
  const present = await holdersIn(folder)
  if (order.renew && present.length === 0) throw invalidArgument('the folder', folder, 'one with certificates to renew')
  const authority = await authorityIn(join(folder, 'authority'), order.cluster, present.length === 0)
  const root: CertificateRequest[] = present.length === 0 ? [{ kind: 'user', name: ROOT, hosts: [] }] : []
  const pathOf = ({ kind, name }: CertificateRequest) => join(folder, `${kind}-${name}`)
  const wanted = new Map(
    [...root, ...(order.renew ? present : []), ...order.applicants].map((each) => [pathOf(each), each]),
  )
  await writeAll(join(folder, 'client'), { [CERTIFICATE_FILES.ca]: authority.cert })
  for (const [path, applicant] of wanted) {
    const { cert, key } = await issueCertificate(authority, applicant, Date.now() + order.days * DAY_MS)
    await writeAll(path, { [CERTIFICATE_FILES.ca]: authority.cert, [CERTIFICATE_FILES.key]: key, [CERTIFICATE_FILES.cert]: cert })
  }
  return (await holdersIn(folder)).map((each) => ({ folder: pathOf(each), ...each, isNew: wanted.has(pathOf(each)) }))
}

async function holdersIn(folder: string) {
  await mkdir(folder, { recursive: true, mode: 0o700 })
  const inside = (await readdir(folder, { withFileTypes: true })).filter(
    (each) => each.isDirectory() && /^(node|host|user)-/.test(each.name),
  )
  const certs = await Promise.all(inside.map(({ name }) => readIfExists(join(folder, name, CERTIFICATE_FILES.cert))))
  return certs.flatMap((cert) => (cert === undefined ? [] : [parseCertificate(cert)]))
}

async function authorityIn(path: string, cluster: string | undefined, mayBeNew: boolean): Promise<KeyPair> {
  const [cert, key] = await Promise.all([CERTIFICATE_FILES.ca, AUTHORITY_KEY].map((name) => readIfExists(join(path, name))))
  if (cert === undefined && mayBeNew) {
    const made = await createCa(cluster ?? 'holdfast', Date.now() + AUTHORITY_DAYS * DAY_MS)
    await writeAll(path, { [AUTHORITY_KEY]: made.key, [CERTIFICATE_FILES.ca]: made.cert })
    return made
  }
  if (cert === undefined || key === undefined) {
    throw new HoldfastError(
      'INVALID_ARGUMENT',
      `${path} lacks ${CERTIFICATE_FILES.ca} or ${AUTHORITY_KEY}: put them back, or use a new folder for a new authority`,
    )
  }
  const own = parseCertificate(cert).cluster
  if ((cluster ?? own) !== own) throw invalidArgument('the cluster', cluster, `${own}, as in ${path}`)
  return { cert, key }
}

/** Each file is replaced at once, as a node may be reading it. */
async function writeAll(path: string, files: Readonly<Record<string, string>>): Promise<void> {
  await mkdir(path, { recursive: true })
  for (const [name, text] of Object.entries(files)) {
    await writeFile(join(path, `${name}.new`), text, { mode: name.endsWith('.key') ? 0o600 : 0o644, flush: true })
  }
  for (const name of Object.keys(files)) await rename(join(path, `${name}.new`), join(path, name))
}
