import { expect, it } from 'vitest'
import { encryptSecret, generateSecretsKey, SecretsKey } from '../../../src/platform/deploy/secrets.js'

it('a secret can be decrypted only with its key, and only for its app and name', async () => {
  const [key, other] = [new SecretsKey(generateSecretsKey(), 'a'), new SecretsKey(generateSecretsKey(), 'b')]
  const variable = { app: 'shop', name: 'KEY' }
  const encrypted = await encryptSecret(key.publicKey, variable, 'sésame')
  expect(await key.decrypt(variable, encrypted)).toBe('sésame')
  await expect(other.decrypt(variable, encrypted)).rejects.toThrow('the original --secrets-key')
  await expect(key.decrypt({ ...variable, app: 'game' }, encrypted)).rejects.toThrow('KEY of game cannot be decrypted')
  await expect(key.decrypt({ ...variable, name: 'URL' }, encrypted)).rejects.toThrow('URL of shop cannot be decrypted')
})

it('a file that is not a key is refused by name', () => {
  expect(() => new SecretsKey('hello', 'notes.txt')).toThrow('notes.txt is not a P-256 private key')
})
