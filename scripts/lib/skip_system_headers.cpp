// SPDX-License-Identifier: PostgreSQL
//
// A plugin for clang-tidy 14, which scripts/lint builds. Without it, each check searches all declarations of the system
// headers, and clang-tidy then discards what it has found there. The plugin reports nothing itself.
#include <clang-tidy/ClangTidyCheck.h>
#include <clang-tidy/ClangTidyModule.h>
#include <clang-tidy/ClangTidyModuleRegistry.h>

#include <vector>

namespace {

using clang::ast_matchers::MatchFinder;

class SkipSystemHeaders : public clang::tidy::ClangTidyCheck {
public:
    using ClangTidyCheck::ClangTidyCheck;

    // The translation unit is matched before any declaration in it.
    void registerMatchers(MatchFinder *finder) override {
        finder->addMatcher(clang::ast_matchers::translationUnitDecl(), this);
    }

    void check(const MatchFinder::MatchResult &result) override {
        std::vector<clang::Decl *> scope;
        for (clang::Decl *declaration : result.Context->getTranslationUnitDecl()->decls())
            if (!result.SourceManager->isInSystemHeader(declaration->getLocation()))
                scope.push_back(declaration);
        result.Context->setTraversalScope(scope);
    }
};

class Module : public clang::tidy::ClangTidyModule {
public:
    void addCheckFactories(clang::tidy::ClangTidyCheckFactories &factories) override {
        factories.registerCheck<SkipSystemHeaders>("pg_ha-skip-system-headers");
    }
};

const clang::tidy::ClangTidyModuleRegistry::Add<Module> registration("pg_ha", "Skips the system headers");

} // namespace
