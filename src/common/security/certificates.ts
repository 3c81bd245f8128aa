import { X509Certificate } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { isIP } from 'node:net'
import { join } from 'node:path'
import { createSecureContext, type PeerCertificate, type SecureContext, type SecureContextOptions } from 'node:tls'
import { isOneOf } from '../access/rights.js'
import { HoldfastError } from '../base/errors.js'
import { type Logger, silentLogger } from '../base/ports.js'
import { CertifiedSockets, endOf } from './certified.js'

/** The names in a Kubernetes secret of type tls. */
export const FILES = { ca: 'ca.crt', cert: 'tls.crt', key: 'tls.key' } as const
export const HOLDER_KINDS = ['node', 'host', 'user'] as const
const REREAD_MS = 500

/** Whom a certificate names, as O, OU and CN of its subject. */
export interface Holder {
  readonly cluster: string
  readonly kind: (typeof HOLDER_KINDS)[number]
  readonly name: string
}

/** The content of a folder at one time. */
export interface Loaded {
  readonly options: SecureContextOptions
  readonly context: SecureContext
  readonly authorities: readonly X509Certificate[]
  /** Null: it has only the authority, for a client that is known by its secret. */
  readonly own: (Holder & { readonly certificate: X509Certificate }) | null
}

/** What a listener needs of its own certificate. */
export interface Serving {
  readonly kinds: readonly Holder['kind'][]
  /** The names or addresses under which it is dialled. */
  readonly hosts: readonly string[]
}

/** A folder of certificates. It is read again while it is used; what can't be used never replaces what can. */
export class Certificates {
  readonly folder: string
  readonly sockets = new CertifiedSockets(() => this.current.authorities)
  #loaded: Loaded
  #readMs = performance.now()
  #problem = ''
  readonly #serving: Serving | undefined
  readonly #logger: Logger

  private constructor(folder: string, loaded: Loaded, serving: Serving | undefined, logger: Logger) {
    this.folder = folder
    this.#loaded = loaded
    this.#serving = serving
    this.#logger = logger
  }

  /** @throws HoldfastError INVALID_ARGUMENT, naming the folder and what is wrong. */
  static async open(folder: string, serving?: Serving, logger = silentLogger): Promise<Certificates> {
    return new Certificates(folder, await load(folder, serving, null), serving, logger)
  }

  get current(): Loaded {
    if (performance.now() - this.#readMs >= REREAD_MS) void this.#reread()
    return this.#loaded
  }

  /** When the own certificate or the last of the authorities expires, whichever is first. */
  get expiresMs(): number {
    const { own, authorities } = this.current
    return Math.min(
      Math.max(...authorities.map(endOf)),
      own === null ? Number.POSITIVE_INFINITY : endOf(own.certificate),
    )
  }

  /** Why a certificate with a valid signature is still not accepted; null: it is. */
  objection(certificate: PeerCertificate, kinds: readonly Holder['kind'][]): string | null {
    const holder = holderOf(certificate)
    if (holder === null) return `its certificate has no subject of the form ${SUBJECT}`
    const { cluster } = this.#loaded.own ?? holder
    if (holder.cluster !== cluster) return `its certificate is for the cluster ${holder.cluster}, expected ${cluster}`
    return kinds.includes(holder.kind) ? null : `its certificate is that of a ${holder.kind}, expected a ${kinds[0]}`
  }

  async #reread(): Promise<void> {
    const before = this.#loaded
    this.#readMs = Number.POSITIVE_INFINITY
    try {
      this.#loaded = await load(this.folder, this.#serving, before)
      this.#problem = ''
      if (this.#loaded !== before) this.#logger.log('info', 'certificates renewed', { until: new Date(this.expiresMs) })
    } catch (error) {
      const { message } = error as Error
      if (message !== this.#problem) this.#logger.log('warn', `${message}. The former ones stay in use`)
      this.#problem = message
    }
    this.#readMs = performance.now()
  }
}

const SUBJECT = `O=CLUSTER, OU=${HOLDER_KINDS.join('|')}, CN=NAME`

export function holderOf({ subject }: Partial<PeerCertificate>): Holder | null {
  // A part that occurs twice is an array.
  const [cluster, kind, name] = [subject?.O, subject?.OU, subject?.CN].map((part) =>
    typeof part === 'string' ? part : '',
  )
  return cluster && name && isOneOf(HOLDER_KINDS, kind) ? { cluster, kind, name } : null
}

/** Why a certificate is not valid for this name or address; null: it is. */
export function misnamed(certificate: X509Certificate, host: string): string | null {
  const found = isIP(host) === 0 ? certificate.checkHost(host, { subject: 'never' }) : certificate.checkIP(host)
  return found === undefined ? `is for ${certificate.subjectAltName ?? 'no address'}, not for ${host}` : null
}

async function load(folder: string, serving: Serving | undefined, before: Loaded | null): Promise<Loaded> {
  try {
    const [ca, cert, key] = await Promise.all(Object.values(FILES).map((name) => readIfThere(join(folder, name))))
    const { options: old } = before ?? {}
    if (before !== null && ca === old?.ca && cert === old?.cert && key === old?.key) return before
    const authorities = parseAll(ca)
    if (authorities.length === 0) {
      throw new Error(
        `${FILES.ca} is missing or empty; expected one of the folders that \`holdfast cert\` makes, such as user-root`,
      )
    }
    const hasOwn = cert !== undefined || key !== undefined || serving !== undefined || before?.own != null
    if (hasOwn && !(cert && key)) throw new Error(`${cert ? FILES.key : FILES.cert} is missing or empty`)
    const own = hasOwn ? checkedOwn(parseAll(cert), authorities, serving) : null
    const options = { ca, cert, key, minVersion: 'TLSv1.3' } as const
    return { options, context: createSecureContext(options), authorities, own }
  } catch (cause) {
    const why = (cause as Error).message.replace(
      /.*key values mismatch/,
      `${FILES.key} is not the key of ${FILES.cert}`,
    )
    throw new HoldfastError('INVALID_ARGUMENT', `the certificates in ${folder} can't be used: ${why}`, { cause })
  }
}

/** Others check all this too, but they refuse without a word. */
function checkedOwn(chain: X509Certificate[], authorities: X509Certificate[], serving?: Serving): Loaded['own'] {
  const [certificate] = chain
  const holder = certificate && holderOf(certificate.toLegacyObject())
  if (!holder) throw new Error(`${FILES.cert} has no certificate with a subject of the form ${SUBJECT}`)
  const { validFrom, validTo } = certificate
  const problem = [
    endOf(certificate) <= Date.now() && `expired on ${validTo}; see \`holdfast cert --renew\``,
    Date.parse(validFrom) > Date.now() && `is not valid before ${validFrom}`,
    !authorities.some(({ publicKey }) => chain.at(-1)!.verify(publicKey)) && `is signed by no authority in ${FILES.ca}`,
    serving?.kinds.includes(holder.kind) === false &&
      `is that of a ${holder.kind}; expected one of \`holdfast cert --${serving.kinds[0]}\``,
    ...(serving?.hosts ?? []).map((host) => misnamed(certificate, host)),
  ].find(Boolean)
  if (problem) throw new Error(`${FILES.cert} ${problem}`)
  return { ...holder, certificate }
}

function parseAll(pem = ''): X509Certificate[] {
  return (pem.match(/-----BEGIN CERTIFICATE-----[^-]*(-----END CERTIFICATE-----)?/g) ?? []).map(
    (each) => new X509Certificate(each),
  )
}

export function readIfThere(path: string): Promise<string | undefined> {
  return readFile(path, 'utf8').catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOENT') return undefined
    throw error
  })
}
