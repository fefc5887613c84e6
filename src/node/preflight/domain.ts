import { checkJoined, type DomainSettings, keyNameFor, usableServices } from "../../auth/domain/domain.js";
import { type Gssapi, loadGssapi } from "../../auth/domain/gssapi.js";
import { type KeytabEntry, readKeytab } from "../../auth/domain/keytab.js";
import { KerberosCode, KerberosError } from "../../auth/domain/krb5.js";
import { Winbind } from "../../auth/domain/winbind.js";
import { realScheduler } from "../../runtime/index.js";
import type { Finding } from "./share.js";

/** Kerberos allows five minutes by default. */
const SKEW_FAIL_S = 300;
const SKEW_WARN_S = 60;

/** Whether users of the domain could log in at this host. Unlike a node, it asks a domain controller about the keytab. */
export async function checkDomain(settings: DomainSettings | undefined): Promise<Finding[]> {
  if (settings === undefined) return [];
  return [
    ...(settings.keytab === undefined ? [] : await checkKerberos(settings.keytab, settings)),
    ...(settings.winbind ? [await checkWinbind(settings)] : []),
  ];
}

async function checkKerberos(file: string, { services: wanted }: DomainSettings): Promise<Finding[]> {
  const check = "Kerberos";
  let gssapi: Gssapi;
  let entries: KeytabEntry[];
  try {
    gssapi = await loadGssapi();
    entries = await readKeytab(file);
  } catch (error) {
    return [{ check, result: "fail", text: (error as Error).message }];
  }
  const { services, problem } = usableServices(file, entries, wanted);
  if (problem !== "") return [{ check, result: "fail", text: problem }];
  const used = entries.filter(({ service }) =>
    services.some((each) => keyNameFor(each, entries) === service),
  );
  const text = `keytab ${file} has keys for ${[...new Set(used.map(({ principal }) => principal))].join(", ")}`;
  const keys: Finding = used.some(({ isAes }) => isAes)
    ? { check, result: "ok", text }
    : {
        check,
        result: "warn",
        text: `${text}, but none for AES: set msDS-SupportedEncryptionTypes to 24 and export it again`,
      };
  // An account logs in under its own name. ktpass makes the service's name the account's instead.
  const accounts = entries.filter(({ service }) => service === "");
  const principals = new Set(
    (accounts.length > 0 ? accounts : used.slice(0, 1)).map(({ principal }) => principal),
  );
  return [keys, ...[...principals].map((principal) => askController(gssapi, file, principal))];
}

function askController(gssapi: Gssapi, file: string, principal: string): Finding {
  const found = (result: Finding["result"], text: string) => ({ check: "domain controller", result, text });
  const synchronize = "synchronize it with NTP";
  try {
    const skew = Math.round(Math.abs(gssapi.logIn(file, principal) - Date.now()) / 1_000);
    if (skew < SKEW_WARN_S) return found("ok", `accepts the key of ${principal}`);
    return found(
      skew < SKEW_FAIL_S ? "warn" : "fail",
      `this host's clock is ${skew} s off the domain controller's: ${synchronize}`,
    );
  } catch (error) {
    if (!(error instanceof KerberosError)) throw error;
    switch (error.code) {
      case KerberosCode.SKEW:
        return found("fail", `this host's clock is too far off the domain controller's: ${synchronize}`);
      case KerberosCode.PREAUTH_FAILED:
      case KerberosCode.BAD_INTEGRITY:
        return found(
          "fail",
          `rejects the key of ${principal}, so keytab ${file} is outdated or wrong: export it again`,
        );
      case KerberosCode.PRINCIPAL_UNKNOWN:
        return found(
          "warn",
          `has no account ${principal}, so the keytab is not verified: export the account's own name into it too`,
        );
      default:
        return found(
          "warn",
          `${error.message}: the keytab and the clock are not verified; check DNS and the network`,
        );
    }
  }
}

async function checkWinbind({ name }: DomainSettings): Promise<Finding> {
  const check = "winbind";
  try {
    const winbind = await Winbind.load(realScheduler);
    const { computer, domain } = checkJoined(await winbind.names(), name);
    await winbind.ping();
    await winbind.checkTrust();
    return {
      check,
      result: "ok",
      text: `this host is ${computer} in ${domain}, and a domain controller responds`,
    };
  } catch (error) {
    return { check, result: "fail", text: (error as Error).message };
  }
}
