import { createHmac, randomBytes, scrypt, timingSafeEqual } from 'node:crypto'
import { BoundedMap, BoundedSet } from '../base/bounded.js'
import { HoldfastError } from '../base/errors.js'

/** The scrypt parameters (RFC 7914): 32 MiB and about 100 ms per hash. Changing them requires a new `SCHEME` name. */
const COSTS = { N: 2 ** 15, r: 8, p: 1, maxmem: 64 * 1024 * 1024 }
const SCHEME = 'scrypt-15-8-1'
const PASSWORD_LENGTH = { min: 12, max: 256 }
const WAITING_MAX = 32
const WAITING_PER_HOST_MAX = 8
const CACHE_SIZE_MAX = 4_096

/** Returns 192 random bits as base64url. */
export function randomText(): string {
  return randomBytes(24).toString('base64url')
}

export function constantTimeEqual(a: string, b: string): boolean {
  return Buffer.byteLength(a) === Buffer.byteLength(b) && timingSafeEqual(Buffer.from(a), Buffer.from(b))
}

/** Hashes and verifies passwords. It runs one scrypt at a time, because LevelDB needs the other libuv threads. */
export class PasswordHasher {
  readonly #key = randomText()
  /**
   * Successful checks, keyed by an HMAC of the login and the stored hash, so that no password stays in the cache. They
   * are kept apart from `#attempts`, so that wrong guesses cannot evict them.
   */
  readonly #verified = new BoundedSet<string>(CACHE_SIZE_MAX)
  /** All recent checks, including running and failed ones, so that a repeated login needs no second scrypt. */
  readonly #attempts = new BoundedMap<string, Promise<boolean>>(CACHE_SIZE_MAX)
  /** The client's IP address for each queued scrypt, so that one client cannot fill the queue. */
  readonly #waiting: string[] = []
  /** The end of the queue. Each scrypt starts when the previous one has settled. */
  #last: Promise<unknown> = Promise.resolve()

  /**
   * Hashes a password with a new salt, unless it is the one behind the `current` hash, which is then returned.
   *
   * @throws HoldfastError `INVALID_ARGUMENT` if the password is too short or too long.
   */
  async hash(password: string, current: string | null = null): Promise<string> {
    const { min, max } = PASSWORD_LENGTH
    if (password.length < min || password.length > max) {
      const message = `the password has ${password.length} characters, expected ${min} to ${max}`
      throw new HoldfastError('INVALID_ARGUMENT', message)
    }
    if (current !== null && constantTimeEqual(await this.#derive(password, saltOf(current), ''), current))
      return current
    return this.#derive(password, randomText(), '')
  }

  /**
   * Verifies a password. It takes equally long when `hash` is null, so that timing does not reveal which users exist.
   *
   * @throws HoldfastError `OVERLOADED` if too many checks are queued.
   */
  async matches(login: { user: string; password: string }, hash: string | null, from: string): Promise<boolean> {
    const name = createHmac('sha256', this.#key)
      .update(JSON.stringify([login, hash]))
      .digest('base64')
    if (this.#verified.has(name)) return true
    const check = () => this.#check(login.password, hash ?? '', from.replace(/:\d+$/, ''))
    const attempt = this.#attempts.getOrInsertComputed(name, check)
    if (await attempt) this.#verified.add(name)
    return attempt
  }

  #check(password: string, hash: string, host: string): Promise<boolean> {
    const own = this.#waiting.filter((each) => each === host)
    if (this.#waiting.length >= WAITING_MAX || own.length >= WAITING_PER_HOST_MAX) {
      throw new HoldfastError('OVERLOADED', 'too many password checks are queued; retry later', { retryAfterMs: 200 })
    }
    return this.#derive(password, saltOf(hash), host).then((found) => constantTimeEqual(found, hash))
  }

  #derive(password: string, salt: string, host: string): Promise<string> {
    this.#waiting.push(host)
    const derived = this.#last.then(() => derive(password, salt)).finally(() => this.#waiting.shift())
    this.#last = derived.catch(() => {})
    return derived
  }
}

function derive(password: string, salt: string): Promise<string> {
  return new Promise((resolve, reject) => {
    scrypt(password.normalize(), salt, 32, COSTS, (error, key) => {
      if (error === null) resolve([SCHEME, salt, key.toString('base64url')].join('$'))
      else reject(error)
    })
  })
}

function saltOf(hash: string): string {
  return hash.split('$')[1] ?? ''
}
