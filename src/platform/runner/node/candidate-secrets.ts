import { HoldfastError } from '../../../common/base/errors.js'
import { decodeIndex, isInPackage } from '../../deploy/file-index.js'
import { describeLeaks, type Secret, SecretSearch } from '../../deploy/secret-search.js'
import type { SecretsKey } from '../../deploy/secrets.js'
import type { CandidateCheck, ReleaseSource } from '../ports.js'

/** @throws HoldfastError `FAILED_PRECONDITION` if a new release contains one of its app's secrets. */
export async function expectNoSecrets(source: ReleaseSource, check: CandidateCheck, key: SecretsKey): Promise<void> {
  const { app } = source
  const secrets: Secret[] = []
  for (const [name, stored] of Object.entries(check.env)) {
    if (!('secret' in stored)) continue
    // The runner of a staging copy cannot decrypt production's secrets. If the app needs one, its start fails.
    const value = await key.decrypt({ app, name }, stored.secret).catch(() => null)
    if (value !== null) secrets.push({ name, value })
  }
  const search = new SecretSearch(secrets)
  if (search.isEmpty) return
  // Packages are most of a release, and rarely change. The app's own files are always searched, because that is
  // cheap, and a secret may have been set since the last deploy.
  search.skip((await check.readActiveFiles()).filter(isInPackage))
  const { files } = decodeIndex(await source.readCode())
  const leaks = await search.find(files, await source.openChunks())
  if (leaks.length === 0) return
  throw new HoldfastError('FAILED_PRECONDITION', `${describeLeaks(app, leaks)}. The deploy deletes this release`)
}
