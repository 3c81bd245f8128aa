import { createHmac, randomBytes, scrypt, timingSafeEqual } from 'node:crypto'
import { HoldfastError } from '../base/errors.js'

/** 32 MiB and about a tenth of a second (RFC 7914). Other costs need another scheme. */
const COSTS = { N: 2 ** 15, r: 8, p: 1, maxmem: 64 * 1024 * 1024 }
const SCHEME = 'scrypt-15-8-1'
const SECRET_LENGTH = { min: 12, max: 256 }
const WAITING_MAX = 32
const WAITING_PER_HOST_MAX = 8
const REMEMBERED_MAX = 4_096

/** 192 bits. */
export function randomText(): string {
  return randomBytes(24).toString('base64url')
}

export function isSameText(a: string, b: string): boolean {
  return Buffer.byteLength(a) === Buffer.byteLength(b) && timingSafeEqual(Buffer.from(a), Buffer.from(b))
}

/** Hashes and checks secrets, one at a time: LevelDB needs the other threads of the pool. */
export class Secrets {
  readonly #key = randomText()
  /** By a keyed digest of what was checked. Apart, so that guesses don't push out the right ones. */
  readonly #right = new Set<string>()
  readonly #tried = new Map<string, Promise<boolean>>()
  readonly #waiting: string[] = []
  #last: Promise<unknown> = Promise.resolve()

  /** @throws HoldfastError INVALID_ARGUMENT for a secret that is too short or too long. */
  hash(secret: string): Promise<string> {
    const { min, max } = SECRET_LENGTH
    if (secret.length >= min && secret.length <= max) return this.#derive(secret, randomText(), '')
    throw new HoldfastError('INVALID_ARGUMENT', `the secret has ${secret.length} characters, expected ${min} to ${max}`)
  }

  /**
   * Takes as long without a hash, so that it does not tell which users exist.
   * @throws HoldfastError OVERLOADED
   */
  async matches(login: { user: string; secret: string }, hash: string | null, from: string): Promise<boolean> {
    const name = createHmac('sha256', this.#key)
      .update(JSON.stringify([login, hash]))
      .digest('base64')
    if (this.#right.has(name)) return true
    const tried = this.#tried.get(name) ?? this.#try(login.secret, hash ?? '', from.replace(/:\d+$/, ''))
    trim(this.#tried.set(name, tried))
    if (await tried) trim(this.#right.add(name))
    return tried
  }

  #try(secret: string, hash: string, host: string): Promise<boolean> {
    const own = this.#waiting.filter((each) => each === host)
    if (this.#waiting.length >= WAITING_MAX || own.length >= WAITING_PER_HOST_MAX) {
      throw new HoldfastError('OVERLOADED', 'too many secrets wait to be checked', { retryAfterMs: 200 })
    }
    return this.#derive(secret, hash.split('$')[1] ?? '', host).then((found) => isSameText(found, hash))
  }

  #derive(secret: string, salt: string, host: string): Promise<string> {
    this.#waiting.push(host)
    const derived = this.#last.then(() => derive(secret, salt)).finally(() => this.#waiting.shift())
    this.#last = derived.catch(() => {})
    return derived
  }
}

function derive(secret: string, salt: string): Promise<string> {
  return new Promise((resolve, reject) => {
    scrypt(secret.normalize(), salt, 32, COSTS, (error, key) => {
      if (error === null) resolve([SCHEME, salt, key.toString('base64url')].join('$'))
      else reject(error)
    })
  })
}

function trim(remembered: Set<string> | Map<string, unknown>): void {
  if (remembered.size > REMEMBERED_MAX) remembered.delete(remembered.keys().next().value!)
}
