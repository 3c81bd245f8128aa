// Accounts and sessions, by Better Auth. It runs in the backend, and Next.js forwards /api/auth to it.
import { randomBytes } from 'node:crypto'
import { betterAuth } from 'better-auth/minimal'
import { connect, type Holdfast } from 'holdfast'
import { createApp, type FetchContext } from 'holdfast/app'
import { eraseUser } from './erase-user'
import { databaseIn, sessionStorageIn } from './login-store'
import { admitToMarket, invitationTo } from './markets'

export const ORIGINS = process.env.SITE_ORIGIN?.split(',') ?? ['http://127.0.0.1:3000', 'http://localhost:3000']

/** Better Auth has many more routes, and its plugins add others. Only these are served. */
const AUTH_ROUTES = ['sign-up/email', 'sign-in/email', 'sign-out', 'delete-user'].map((name) => `/api/auth/${name}`)
const SESSION_SECONDS = 30 * 24 * 3_600
const TEN_A_MINUTE = { window: 60, max: 10 }

/** The market comes from the user's stored row, which no request can change. */
const callerOf = ({ id, name, tenant }: { id: string; name: string; tenant?: unknown }) => `${name}-${id}@${tenant}`

/**
 * Returns the secret that signs the cookies. Under `npm start`, it is generated once and kept with the data. In
 * production it must not be in the backups, which have the sessions too.
 */
export async function readSecret(db: Holdfast): Promise<string> {
  if (process.env.BETTER_AUTH_SECRET) return process.env.BETTER_AUTH_SECRET
  if (process.env.HOLDFAST_DEV !== '1') {
    const command = `openssl rand -base64 32 | holdfast env set ${process.env.HOLDFAST_APP} BETTER_AUTH_SECRET --secret`
    throw new Error(`the variable BETTER_AUTH_SECRET is not set; run \`${command}\``)
  }
  return db.transaction(async (tx) => {
    const key = ['auction', 'development-secret']
    const secret = (await tx.get<string>(key)) ?? randomBytes(32).toString('base64')
    tx.put(key, secret)
    return secret
  })
}

async function openAuth() {
  const db = await connect()
  const app = await createApp(db, { name: process.env.HOLDFAST_APP! })
  return betterAuth({
    baseURL: ORIGINS[0],
    trustedOrigins: ORIGINS,
    secret: await readSecret(db),
    database: databaseIn(db),
    secondaryStorage: sessionStorageIn(db),
    emailAndPassword: { enabled: true },
    session: { expiresIn: SESSION_SECONDS, disableSessionRefresh: true, freshAge: 0 },
    rateLimit: { enabled: true, customRules: { '/sign-up/email': TEN_A_MINUTE, '/sign-in/email': TEN_A_MINUTE } },
    user: {
      additionalFields: { tenant: { type: 'string', required: false, input: false } },
      deleteUser: {
        enabled: true,
        // The run is durable, so the user's bids are erased even if this host dies right after the account is gone.
        beforeDelete: async (user) => void (await app.start(eraseUser, callerOf(user))),
      },
    },
    databaseHooks: {
      user: {
        create: { before: async (user, ctx) => ({ data: { ...user, tenant: await admitToMarket(db, ctx?.body) } }) },
      },
    },
  })
}

let opening: ReturnType<typeof openAuth> | undefined

/** Connects at the first call, so that a test can import the backend without a cluster. */
function getAuth() {
  opening ??= openAuth().catch((error) => {
    opening = undefined
    throw error
  })
  return opening
}

/** Runs again every five seconds for an open socket, so a logout also reaches the user's other tabs. */
export async function authenticate({ headers }: Request): Promise<string | null> {
  const auth = await getAuth()
  const session = await auth.api.getSession({ headers })
  return session && callerOf(session.user)
}

export async function loginRoutes(request: Request, context: FetchContext): Promise<Response> {
  const { pathname } = new URL(request.url)
  if (pathname === '/api/me') return describeVisitor(context)
  if (request.method !== 'POST' || !AUTH_ROUTES.includes(pathname)) return new Response('Not found', { status: 404 })
  // Better Auth limits the attempts of the address in this header, which the visitor must not choose.
  const headers = new Headers(request.headers)
  headers.set('x-forwarded-for', context.address ?? '')
  const auth = await getAuth()
  return auth.handler(new Request(request.url, { method: 'POST', headers, body: await request.text() }))
}

export type Visitor = { user: string; invitation: string; address: string | null } | null

async function describeVisitor({ db, address, authenticate: identify }: FetchContext): Promise<Response> {
  const user = await identify()
  const visitor: Visitor = user === null ? null : { user, invitation: await invitationTo(db, user), address }
  return Response.json(visitor, { headers: { 'Cache-Control': 'no-store' } })
}
