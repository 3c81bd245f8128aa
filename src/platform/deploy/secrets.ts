/**
 * Secrets are encrypted (as JWE) to a key that the app's runners share. Only the public half is in the store, so the
 * nodes, backups and exports never see a secret.
 */
import { createPrivateKey, createPublicKey, generateKeyPairSync, type KeyObject } from 'node:crypto'
import { compactDecrypt } from 'jose/jwe/compact/decrypt'
import { CompactEncrypt } from 'jose/jwe/compact/encrypt'
import { HoldfastError } from '../../common/base/errors.js'

const ALGORITHMS = { alg: 'ECDH-ES', enc: 'A256GCM' }

/** Which variable a secret is for. It is authenticated, so that a ciphertext copied to another app is useless. */
interface SecretName {
  readonly app: string
  readonly name: string
}

/** Returns a new private key in PEM format. */
export function generateSecretsKey(): string {
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  return privateKey.export({ type: 'pkcs8', format: 'pem' }) as string
}

/** Encrypts `value` to a {@link SecretsKey.publicKey}. */
export function encryptSecret(publicKey: string, { app, name }: SecretName, value: string): Promise<string> {
  const key = createPublicKey({ key: Buffer.from(publicKey, 'base64'), type: 'spki', format: 'der' })
  return new CompactEncrypt(Buffer.from(value)).setProtectedHeader({ ...ALGORITHMS, app, name }).encrypt(key)
}

/** The private key of a runner. */
export class SecretsKey {
  /** The public half, as base64 of its DER encoding. */
  readonly publicKey: string
  readonly #privateKey: KeyObject

  /** @throws HoldfastError `INVALID_ARGUMENT` unless `pem` is a P-256 private key. `file` is named in the error. */
  constructor(pem: string, file: string) {
    const key = parsePrivateKey(pem)
    if (key?.asymmetricKeyDetails?.namedCurve !== 'prime256v1') {
      const advice = 'create one with `holdfast env create-key`'
      throw new HoldfastError('INVALID_ARGUMENT', `${file} is not a P-256 private key in PEM format; ${advice}`)
    }
    this.#privateKey = key
    this.publicKey = createPublicKey(key).export({ type: 'spki', format: 'der' }).toString('base64')
  }

  /** @throws HoldfastError `FAILED_PRECONDITION` if the secret was encrypted to another key, or for another variable. */
  async decrypt({ app, name }: SecretName, encrypted: string): Promise<string> {
    const result = await compactDecrypt(encrypted, this.#privateKey, {
      keyManagementAlgorithms: [ALGORITHMS.alg],
      contentEncryptionAlgorithms: [ALGORITHMS.enc],
    }).catch(() => null)
    if (result?.protectedHeader.app === app && result.protectedHeader.name === name) {
      return Buffer.from(result.plaintext).toString()
    }
    const advice = `give the runner the original --secrets-key, or run \`holdfast env set ${app} ${name} --secret\` again`
    throw new HoldfastError('FAILED_PRECONDITION', `the secret ${name} of ${app} cannot be decrypted; ${advice}`)
  }
}

function parsePrivateKey(pem: string): KeyObject | null {
  try {
    return createPrivateKey(pem)
  } catch {
    return null
  }
}
