/// A group of consul-template or confd functions that are not supported, with the reason and an
/// alternative.
struct UnsupportedFunctions {
    let reason: String
    /// The function names, separated by spaces.
    let names: String
    /// The prefix of each name.
    var prefix = ""

    static let consulTemplate = [
        UnsupportedFunctions(
            reason:
                "Vault is not supported; keep the value in a file and use file, or "
                + "in the store and use key", names: "secret secrets pkiCert"),
        UnsupportedFunctions(
            reason: "Consul's service mesh is not supported; use service",
            names: "connect caRoots caLeaf peerings partitions exportedServices importedServices"),
        UnsupportedFunctions(
            reason: "Nomad is not supported; use service, and key for variables",
            names:
                "nomadServices nomadService nomadVar nomadVarExists nomadVarList nomadVarListSafe"),
        UnsupportedFunctions(
            reason: "templates cannot run programs; let the program write to the store or to a "
                + "file, and use key or file", names: "plugin"),
        UnsupportedFunctions(
            reason:
                "the spew debugging functions are not supported; use toJSONPretty or printf \"%#v\"",
            names: "spew_dump spew_sdump spew_printf spew_sprintf"),
        UnsupportedFunctions(
            reason:
                "its result is not deterministic, so the file would change on every rendering; keep the "
                + "value in the store, and use key",
            names:
                "randAlphaNum randAlpha randAscii randNumeric randBytes randInt shuffle uuidv4 ago "
                + "bcrypt htpasswd encryptAES genPrivateKey genCA genCAWithKey genSelfSignedCert "
                + "genSelfSignedCertWithKey genSignedCert genSignedCertWithKey",
            prefix: SprigFunctions.prefix),
        UnsupportedFunctions(
            reason: "maps are immutable; use sprig_merge with a sprig_dict, or "
                + "scratch.MapSet", names: "set unset", prefix: SprigFunctions.prefix),
        UnsupportedFunctions(
            reason: "this sprig function is not supported",
            names: "abbrevboth adler32sum b32dec b32enc buildCustomCert decryptAES derivePassword "
                + "expandenv getHostByName hello mustToDate osBase osClean osDir osExt osIsAbs semver "
                + "semverCompare toDate urlJoin urlParse", prefix: SprigFunctions.prefix),
    ]

    static let confd = [
        UnsupportedFunctions(
            reason:
                "PGP-encrypted values are not supported; protect them with the store's users "
                + "and roles, and use the function without the c", names: "cget cgets cgetv cgetvs"),
        UnsupportedFunctions(
            reason: "including other files is not supported; use define and template in one file",
            names: "include"),
    ]
}
