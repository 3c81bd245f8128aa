import { randomBytes, scrypt, timingSafeEqual } from 'node:crypto'

/** One of the settings that OWASP recommends. It takes 16 MiB. */
const COST = { N: 2 ** 14, r: 8, p: 5 }

/** Returns `SALT:KEY`. */
export function hashPassword(password: string, salt = randomBytes(16).toString('hex')): Promise<string> {
  return new Promise((resolve, reject) => {
    scrypt(password, salt, 32, COST, (error, key) =>
      error ? reject(error) : resolve(`${salt}:${key.toString('hex')}`),
    )
  })
}

export async function matchesPassword(password: string, stored: string): Promise<boolean> {
  const [salt] = stored.split(':')
  return timingSafeEqual(Buffer.from(await hashPassword(password, salt)), Buffer.from(stored))
}
