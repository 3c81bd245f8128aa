/**
 * The cryptography of encrypted backups (decision 0042). docs/reference/cluster.md specifies the format.
 *
 * Files are small enough to be authenticated whole before they are parsed. Random nonces allow 2^32 files per key,
 * which is 45 years at three files per second.
 */
import { createCipheriv, createDecipheriv, createHmac, hkdfSync, randomBytes, timingSafeEqual } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { invalidArgument } from '../../../common/base/arguments.js'
import { codeForUnusablePath, HoldfastError } from '../../../common/base/errors.js'
import { decodeText } from '../../../common/process/user-text.js'

/** The prefix lets a deploy, or a scanner for secrets, recognize a key under any file name. */
const KEY_PREFIX = 'HOLDFAST-BACKUP-KEY-1-'
const KEY_TEXT = new RegExp(`^${KEY_PREFIX}([0-9a-f]{64})$`)
const CIPHER = 'aes-256-gcm'
const KEY_BYTES = 32
const ID_BYTES = 4
const NONCE_BYTES = 12
const TAG_BYTES = 16

/** Returns the content of a new key file. It is one line, so that it fits into a password manager. */
export function generateBackupKey(): string {
  return `${KEY_PREFIX}${randomBytes(KEY_BYTES).toString('hex')}\n`
}

/** Encrypts and authenticates files. A `path` is relative to the location, so backups can be moved as a whole. */
export class BackupKey {
  /** Tells a wrong key from a damaged file. It is not secret. */
  readonly id: string
  readonly #contentsKey: Buffer
  readonly #namesKey: Buffer

  private constructor(secret: Buffer) {
    const derive = (purpose: string, bytes: number) =>
      Buffer.from(hkdfSync('sha256', secret, '', `holdfast-backup-1-${purpose}`, bytes))
    this.id = derive('id', ID_BYTES).toString('hex')
    this.#contentsKey = derive('contents', KEY_BYTES)
    this.#namesKey = derive('names', KEY_BYTES)
  }

  /** @throws HoldfastError if the file cannot be read, or is not from `generateBackupKey`. */
  static async read(file: string): Promise<BackupKey> {
    // An unset shell variable must not turn encryption off.
    if (file === '') throw invalidArgument('the backup key', file, 'the path of a file')
    // The errors below would print the key.
    if (file.includes(KEY_PREFIX))
      throw new HoldfastError('INVALID_ARGUMENT', 'expected the path of a file with the backup key, not the key itself')
    const bytes = await readFile(file).catch((cause: Error) => {
      const message = `the backup key ${file} cannot be read: ${cause.message}`
      throw new HoldfastError(codeForUnusablePath(cause), message, { cause })
    })
    const [, hex] = KEY_TEXT.exec(decodeText(bytes, file).trim()) ?? []
    if (hex !== undefined) return new BackupKey(Buffer.from(hex, 'hex'))
    const expected = `one line that begins with ${KEY_PREFIX}, as \`holdfast backup create-key\` wrote it`
    throw new HoldfastError('INVALID_ARGUMENT', `${file} is not a backup key; expected ${expected}`)
  }

  /** Returns the MAC of a file's path, as 32 hexadecimal digits. */
  macOf(path: string): string {
    return createHmac('sha256', this.#namesKey).update(path).digest().toString('hex', 0, TAG_BYTES)
  }

  isMacOf(path: string, mac: string): boolean {
    return timingSafeEqual(Buffer.from(this.macOf(path)), Buffer.from(mac))
  }

  encrypt(path: string, plaintext: Uint8Array): Uint8Array {
    const nonce = randomBytes(NONCE_BYTES)
    const cipher = createCipheriv(CIPHER, this.#contentsKey, nonce).setAAD(Buffer.from(path))
    return Buffer.concat([nonce, cipher.update(plaintext), cipher.final(), cipher.getAuthTag()])
  }

  /** Returns null unless `stored` is exactly what `encrypt` has returned for this path. */
  decrypt(path: string, stored: Uint8Array): Uint8Array | null {
    if (stored.length < NONCE_BYTES + TAG_BYTES) return null
    const decipher = createDecipheriv(CIPHER, this.#contentsKey, stored.subarray(0, NONCE_BYTES))
    decipher.setAAD(Buffer.from(path))
    decipher.setAuthTag(stored.subarray(-TAG_BYTES))
    const plaintext = decipher.update(stored.subarray(NONCE_BYTES, -TAG_BYTES))
    try {
      decipher.final()
      return plaintext
    } catch {
      return null
    }
  }
}
