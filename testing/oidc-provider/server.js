// An OpenID provider for the end-to-end tests: the certified `oidc-provider` package, with minimal pages for login and logout.
//
//   node server.js SETTINGS
//
// SETTINGS is the JSON of a `Settings`. The server listens on 127.0.0.1, prints one line when it does, and exits when its
// standard input closes.

import { generateKeyPairSync, randomUUID } from "node:crypto";
import { createServer } from "node:https";
import process from "node:process";
import { text } from "node:stream/consumers";
import { URL, URLSearchParams } from "node:url";

import Provider from "oidc-provider";

/**
 * @typedef {object} Settings
 * @property {string} issuer The provider's URL, with the port to listen on.
 * @property {string} certificate In PEM.
 * @property {string} key In PEM.
 * @property {{name: string, password: string}} user
 * @property {import("oidc-provider").ClientMetadata[]} clients
 */

/** @type {Settings} */
const settings = JSON.parse(process.argv[2]);

const HOUR = 3600;
const LOGIN_PAGE = '<!doctype html><form method="post"><input name="username"><input name="password"></form>';

const signingKey = generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey.export({ format: "jwk" });

const provider = new Provider(settings.issuer, {
  clients: settings.clients,
  jwks: { keys: [signingKey] },
  cookies: { keys: [randomUUID()] },
  pkce: { required: () => true },
  issueRefreshToken: (_context, client) => client.grantTypeAllowed("refresh_token"),
  rotateRefreshToken: true,
  ttl: { AccessToken: HOUR, Grant: HOUR, IdToken: HOUR, Interaction: HOUR, RefreshToken: HOUR, Session: HOUR },
  findAccount: (_context, sub) => ({ accountId: sub, claims: () => ({ sub }) }),
  features: {
    devInteractions: { enabled: false },
    rpInitiatedLogout: {
      enabled: true,
      // The user is not asked to confirm.
      logoutSource: (context, form) => {
        const confirmed = form.replace("</form>", '<input type="hidden" name="logout" value="yes"></form>');
        context.body = `<!doctype html>${confirmed}<script>document.forms[0].submit()</script>`;
      },
    },
  },
});

// The login page. A user who logs in also consents to the requested scopes.
provider.use(async (context, next) => {
  if (!context.path.startsWith("/interaction/")) {
    return next();
  }
  const form = new URLSearchParams(await text(context.req));
  const accountId = settings.user.name;
  if (form.get("username") !== accountId || form.get("password") !== settings.user.password) {
    context.body = LOGIN_PAGE;
    return;
  }
  const { params } = await provider.interactionDetails(context.req, context.res);
  const grant = new provider.Grant({ accountId, clientId: String(params.client_id) });
  grant.addOIDCScope(String(params.scope));
  const result = { login: { accountId }, consent: { grantId: await grant.save() } };
  context.status = 303;
  context.redirect(await provider.interactionResult(context.req, context.res, result));
});

const server = createServer({ cert: settings.certificate, key: settings.key }, provider.callback());
server.listen(Number(new URL(settings.issuer).port), "127.0.0.1", () => process.stdout.write("listening\n"));
process.stdin.on("end", () => process.exit()).resume();
