import type { FastifyInstance, FastifyReply } from 'fastify'
import type { Holdfast } from 'holdfast'
import { RejectedError } from 'holdfast/app'
import { z } from 'zod'
import { Customer } from './catalog.js'
import { customers, Email, signUp } from './customers.js'
import { hashPassword, matchesPassword } from './passwords.js'
import { admitAttempt, WINDOW_SECONDS } from './rate-limit.js'
import { endSession, findSession, SESSION_SECONDS, startSession } from './sessions.js'

const Login = z.object({ email: Email, password: z.string().max(200) })
const SignUp = z.object({ name: Customer, email: Email, password: z.string().min(8).max(200) })

/** Returns the name of the customer who sent this Cookie header. */
export async function authenticate(db: Holdfast, cookies: string | null | undefined): Promise<string> {
  const token = tokenOf(cookies)
  const customer = token && (await findSession(db, token))
  if (!customer) throw new RejectedError('UNAUTHENTICATED', 'Please log in.')
  return customer
}

export function addLoginRoutes(server: FastifyInstance, db: Holdfast): void {
  server.post('/api/customers', async ({ body, ip }, reply) => {
    const { name, email, password } = SignUp.parse(body)
    if (!(await admitAttempt(db, { ip, email }))) return tooManyAttempts(reply)
    const token = await signUp(db, { name, email, passwordHash: await hashPassword(password) })
    return setCookie(reply, token).code(201).send({ name })
  })

  server.post('/api/session', async ({ body, ip }, reply) => {
    const { email, password } = Login.parse(body)
    if (!(await admitAttempt(db, { ip, email }))) return tooManyAttempts(reply)
    const customer = await customers.in(db).index.byEmail.get([email])
    if (!customer?.passwordHash || !(await matchesPassword(password, customer.passwordHash)))
      throw new RejectedError('UNAUTHENTICATED', 'The e-mail address or the password is wrong.')
    return setCookie(reply, await startSession(db, customer.name)).send({ name: customer.name })
  })

  server.get('/api/session', async (request) => ({ name: await authenticate(db, request.headers.cookie) }))

  server.delete('/api/session', async (request, reply) => {
    const token = tokenOf(request.headers.cookie)
    if (token !== undefined) await endSession(db, token)
    return setCookie(reply, '', 0).code(204).send()
  })
}

function tokenOf(cookies: string | null | undefined): string | undefined {
  return /(?:^|; )shop-session=([\w-]+)/.exec(cookies ?? '')?.[1]
}

function setCookie(reply: FastifyReply, token: string, seconds = SESSION_SECONDS): FastifyReply {
  const { protocol, headers } = reply.request
  const secure = protocol === 'https' || headers.origin?.startsWith('https:') ? '; Secure' : ''
  return reply.header(
    'Set-Cookie',
    `shop-session=${token}; Path=/; Max-Age=${seconds}; HttpOnly; SameSite=Lax${secure}`,
  )
}

function tooManyAttempts(reply: FastifyReply): FastifyReply {
  const message = 'Too many attempts. Try again in a minute.'
  return reply.code(429).header('Retry-After', WINDOW_SECONDS).send({ message })
}
