/**
 * A location is either unencrypted, or encrypted under one key. The caller says which, because an attacker could change
 * whatever the location said about itself. Every command begins with a listing, which fails on a mismatch.
 */
import { HoldfastError } from '../../../common/base/errors.js'
import { parseFileName } from '../catalog.js'
import { CorruptBackupError } from '../repository.js'
import type { BackupFolder, BackupStore } from '../store.js'
import type { BackupKey } from './key.js'

/** Captures the plain name, the id of the key, and the MAC of the name. */
const ENCRYPTED_NAME = /^(.+)\.([0-9a-f]{8})\.([0-9a-f]{32})\.enc$/

/** Refuses a location with encrypted backups, to which a command without a key would add unencrypted ones. */
export function unencryptedStore(store: BackupStore): BackupStore {
  return {
    ...store,
    async list(folder, prefix) {
      const names = await store.list(folder, prefix)
      const encrypted = names.find((name) => ENCRYPTED_NAME.test(name))
      if (encrypted === undefined) return names
      const [, , keyId] = ENCRYPTED_NAME.exec(encrypted)!
      const problem = `the backups in ${store.location} are encrypted with the key ${keyId}`
      throw new HoldfastError('FAILED_PRECONDITION', `${problem}; pass its file as --backup-key`)
    },
  }
}

/**
 * Encrypts and authenticates the content of each file. It also authenticates the names, because they alone decide which
 * backups a restore uses, and which a prune deletes.
 */
export class EncryptedStore implements BackupStore {
  readonly location: string
  readonly #store: BackupStore
  readonly #key: BackupKey

  constructor(store: BackupStore, key: BackupKey) {
    this.location = store.location
    this.#store = store
    this.#key = key
  }

  async list(folder: BackupFolder, prefix: string): Promise<readonly string[]> {
    const names = await this.#store.list(folder, prefix)
    return names.filter((name) => parseFileName(name) !== null).map((name) => this.#plainName(folder, name))
  }

  async read(folder: BackupFolder, name: string): Promise<Uint8Array | null> {
    const storedName = this.#storedName(folder, name)
    const stored = await this.#store.read(folder, storedName)
    if (stored === null) return null
    const plaintext = this.#key.decrypt(`${folder}/${name}`, stored)
    if (plaintext !== null) return plaintext
    const problem = `${folder}/${storedName} fails authentication, so it was edited, truncated or replaced`
    throw new CorruptBackupError(parseFileName(name)!, problem)
  }

  write(folder: BackupFolder, name: string, bytes: Uint8Array): Promise<void> {
    return this.#store.write(folder, this.#storedName(folder, name), this.#key.encrypt(`${folder}/${name}`, bytes))
  }

  remove(folder: BackupFolder, names: readonly string[]): Promise<void> {
    const storedNames = names.map((name) => this.#storedName(folder, name))
    return this.#store.remove(folder, storedNames)
  }

  close(): Promise<void> {
    return this.#store.close()
  }

  #storedName(folder: BackupFolder, name: string): string {
    if (isTemporary(name)) return name
    return `${name}.${this.#key.id}.${this.#key.macOf(`${folder}/${name}`)}.enc`
  }

  #plainName(folder: BackupFolder, storedName: string): string {
    if (isTemporary(storedName)) return storedName
    const [, name, keyId, mac] = ENCRYPTED_NAME.exec(storedName) ?? []
    const file = `${folder}/${storedName} in ${this.location}`
    if (name === undefined || mac === undefined) {
      const ifForged = 'If this location has always had a key, someone else has put the file there: do not restore it'
      const ifOld = 'If it never had one, read it without a key, and write encrypted backups to a new location'
      throw new HoldfastError('FAILED_PRECONDITION', `${file} is not encrypted. ${ifForged}. ${ifOld}`)
    }
    if (keyId !== this.#key.id) {
      const problem = `wrong backup key: ${file} is encrypted with the key ${keyId}, and this key is ${this.#key.id}`
      throw new HoldfastError('FAILED_PRECONDITION', `${problem}. Pass that key; a new key needs a new location`)
    }
    if (this.#key.isMacOf(`${folder}/${name}`, mac)) return name
    const advice = 'Move it out of the location, and run `holdfast backup verify`'
    throw new HoldfastError('DATA_LOSS', `${file} fails authentication, so it was renamed or forged. ${advice}`)
  }
}

/** The leftover of an interrupted write is never read. It is listed under its stored name, so that it can be pruned. */
function isTemporary(name: string): boolean {
  return name.endsWith('.tmp')
}
