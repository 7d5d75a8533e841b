// An OpenID provider for login.rs: `oidc-provider` from npm, with a log-in page that has a link for each account.
//
//     node provider.mjs FOLDER-WITH-NODE_MODULES REDIRECT-URI
//
// Needs Node.js 26. Prints its issuer. For a browser 127.0.0.2 is another site than 127.0.0.1, so the rules of SameSite apply.
import { generateKeyPairSync } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import { createRequire } from "node:module";
import { resolve } from "node:path";

const [folder, redirect] = process.argv.slice(2);
const { default: Provider } = createRequire(resolve(folder, "any.js"))("oidc-provider");
const accounts = {
  anna: { email: "Anna@mail.test", email_verified: true },
  unverified: { email: "anna@mail.test", email_verified: false },
  successor: { email: "anna@mail.test", email_verified: true },
  bert: {},
};

const { privateKey } = generateKeyPairSync("rsa", { modulusLength: 2048, privateKeyEncoding: { format: "jwk" } });

const server = createServer().listen(0, "127.0.0.2");
await once(server, "listening");
const issuer = `http://127.0.0.2:${server.address().port}`;
const provider = new Provider(issuer, {
  clients: [{ client_id: "vedette", client_secret: "a s+cret/of:ours", redirect_uris: [redirect] }],
  jwks: { keys: [privateKey] },
  claims: { email: ["email", "email_verified"] },
  pkce: { required: () => true },
  // The built-in pages load a font from the internet.
  features: { devInteractions: { enabled: false } },
  renderError: (context, error) => { context.body = JSON.stringify(error); },
  findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub, ...accounts[sub] }) }),
});

server.on("request", async (request, response) => {
  const url = new URL(request.url, issuer);
  if (url.pathname === "/favicon.ico") return response.writeHead(204).end();
  if (!url.pathname.startsWith("/interaction/")) {
    // Every log-in asks for the account.
    request.headers.cookie = request.headers.cookie?.replace(/_session[^;]*;?/g, "") ?? "";
    return provider.callback()(request, response);
  }
  const accountId = url.searchParams.get("as");
  if (!accountId) {
    const links = [...Object.keys(accounts), "cancel"].map((name) => `<p><a href="?as=${name}">${name}</a>`);
    return response.writeHead(200, { "content-type": "text/html" }).end(`<!doctype html><h1>Choose an account</h1>${links.join("")}`);
  }
  const grant = new provider.Grant({ accountId, clientId: "vedette" });
  grant.addOIDCScope("openid email");
  const result = accountId in accounts ? { login: { accountId }, consent: { grantId: await grant.save() } } : { error: "access_denied" };
  await provider.interactionFinished(request, response, result);
});
console.log(`issuer ${issuer}`);
